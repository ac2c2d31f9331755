//! One pass of a copy: list, compare, send, read back.

use futures_util::future::try_join;

use crate::finding::Finding;
use crate::machines::transfer::contents::{BLOCK, Delta, Piece, Writer};
use crate::machines::transfer::progress::{Meter, Stage};
use crate::machines::transfer::shell::Shell;
use crate::machines::transfer::{End, Transfer};

/// All that this program holds of the data at a time.
const BUFFER: usize = 256 << 10;

impl Transfer<'_> {
    /// Makes the copy equal to the files that `list` prints on the old host. Returns how many bytes that took.
    pub(super) async fn pass(
        &mut self,
        list: &'static str,
        meter: &Meter<'_>,
    ) -> Result<u64, Finding> {
        let Self { source, target } = self;
        let (data, copy) = try_join(source.call(list), target.call("list_copy")).await?;
        source.contents.list(&data, Writer::Etcd);
        target.contents.list(&copy, Writer::Transfer);

        meter.begin(Stage::Comparing, source.unknown_size() + target.unknown_size());
        let of_data = source.read_digests("use ''\ndigests", meter);
        try_join(of_data, target.read_digests("use .partial\ndigests", meter)).await?;

        let delta = source.contents.delta(&target.contents);
        if delta == Delta::default() {
            return Ok(0);
        }
        let mut receiver = target.start("receive")?;
        meter.begin(Stage::Sending, delta.size());
        send(&delta, source.start("send")?, &mut receiver, meter).await?;

        target.contents.forget(&delta);
        meter.begin(Stage::Verifying, target.unknown_size());
        let lines = target.ask_for_digests(receiver, meter).await?;
        target.contents.list_after_writing(&lines);
        target.contents.add_digests(&lines);
        Ok(delta.size())
    }
}

impl End<'_> {
    fn unknown_size(&self) -> u64 {
        self.contents.unknown().iter().map(|_| BLOCK).sum()
    }

    async fn read_digests(&mut self, main: &'static str, meter: &Meter<'_>) -> Result<(), Finding> {
        if self.unknown_size() > 0 {
            let lines = self.ask_for_digests(self.start(main)?, meter).await?;
            self.contents.add_digests(&lines);
        }
        Ok(())
    }

    async fn ask_for_digests(
        &self,
        shell: Shell<'_>,
        meter: &Meter<'_>,
    ) -> Result<Vec<String>, Finding> {
        let blocks = self.contents.unknown().into_iter();
        let blocks: Vec<_> = blocks.map(|(name, number)| format!("{number} {name}\n")).collect();
        let count = |line: &str| meter.add(if line.starts_with("block ") { BLOCK } else { 0 });
        shell.answer(&blocks.concat(), count).await
    }
}

async fn send(
    delta: &Delta,
    mut sender: Shell<'_>,
    receiver: &mut Shell<'_>,
    meter: &Meter<'_>,
) -> Result<(), Finding> {
    let words = |Piece { name, offset, length }: &Piece| format!("{offset} {length} {name}\n");
    sender.ask(&delta.pieces.iter().map(words).collect::<String>()).await?;
    for name in &delta.removed {
        receiver.write(format!("remove 0 0 {name}\n").as_bytes()).await?;
    }
    for (name, size) in &delta.resized {
        receiver.write(format!("resize 0 {size} {name}\n").as_bytes()).await?;
    }
    let mut buffer = vec![0; BUFFER];
    for piece in &delta.pieces {
        receiver.write(format!("write {}", words(piece)).as_bytes()).await?;
        let mut left = piece.length;
        while left > 0 {
            let bytes = sender.read(&mut buffer, left).await?;
            receiver.write(bytes).await?;
            let length = bytes.len().try_into().unwrap_or(left);
            left -= length;
            meter.add(length);
        }
    }
    sender.finish().await?;
    receiver.write(b"end\n").await
}
