//! One pass of a copy: list, compare, send, read back.

use futures_util::future::try_join;

use crate::base::finding::Finding;
use crate::machines::ssh::script_runner::Call;
use crate::machines::ssh::transfer::batch::Batch;
use crate::machines::ssh::transfer::contents::{Delta, Writer};
use crate::machines::ssh::transfer::progress::{Meter, Stage};
use crate::machines::ssh::transfer::{End, Transfer};

/// How many bytes of the data etcdplan holds at a time.
const BUFFER: usize = 256 << 10;

impl Transfer<'_> {
    /// Makes the copy equal to the files that `list` prints on the old host. Returns the bytes sent.
    pub(super) async fn pass(
        &mut self,
        list: &'static str,
        meter: &Meter<'_>,
    ) -> Result<u64, Finding> {
        let Self { source, target } = self;
        let (data, copy) = try_join(source.call(list), target.call("list_copy")).await?;
        source.contents.list(&data, Writer::Etcd);
        target.contents.list(&copy, Writer::Transfer);

        let (of_data, of_copy) = (source.contents.unknown(), target.contents.unknown());
        meter.begin(Stage::Comparing, Batch::total(&of_data) + Batch::total(&of_copy));
        try_join(
            source.read_digests("use ''\ndigests", &of_data, meter),
            target.read_digests("use .partial\ndigests", &of_copy, meter),
        )
        .await?;

        let delta = source.contents.delta(&target.contents);
        if delta == Delta::default() {
            return Ok(0);
        }

        let mut receiver = target.start("receive").await?;
        meter.begin(Stage::Sending, Batch::total(&delta.batches));
        send(&delta, source.start("send").await?, &mut receiver, meter).await?;

        target.contents.forget(&delta);
        let written = target.contents.unknown();
        meter.begin(Stage::Verifying, Batch::total(&written));
        let lines = ask_for_digests(receiver, &written, meter).await?;
        target.contents.list_after_writing(&lines);
        target.contents.add_digests(&written, &lines);
        Ok(Batch::total(&delta.batches))
    }
}

impl End<'_> {
    async fn read_digests(
        &mut self,
        main: &'static str,
        batches: &[Batch],
        meter: &Meter<'_>,
    ) -> Result<(), Finding> {
        if !batches.is_empty() {
            let lines = ask_for_digests(self.start(main).await?, batches, meter).await?;
            self.contents.add_digests(batches, &lines);
        }
        Ok(())
    }
}

async fn ask_for_digests(
    mut call: Call,
    batches: &[Batch],
    meter: &Meter<'_>,
) -> Result<Vec<String>, Finding> {
    let requests = batches.iter().enumerate().map(|(number, batch)| format!("{number} {batch}\n"));
    let answered = |line: &str| {
        batches.get(line.strip_prefix("batch ")?.split(' ').next()?.parse::<usize>().ok()?)
    };

    write_requests(&mut call, requests).await?;
    let mut lines = Vec::new();
    let keep = |line: String| {
        meter.add(answered(&line).map_or(0, Batch::size));
        lines.push(line);
    };
    call.finish(keep).await.map(|()| lines)
}

/// Sends all requests, followed by `end`. A script reads all of them before it answers, so this cannot deadlock.
async fn write_requests(
    call: &mut Call,
    requests: impl Iterator<Item = String>,
) -> Result<(), Finding> {
    let text: String = requests.chain(["end\n".to_owned()]).collect();
    call.write(text.as_bytes()).await
}

async fn send(
    delta: &Delta,
    mut sender: Call,
    receiver: &mut Call,
    meter: &Meter<'_>,
) -> Result<(), Finding> {
    write_requests(&mut sender, delta.batches.iter().map(|batch| format!("{batch}\n"))).await?;
    for name in &delta.removed {
        receiver.write(format!("remove 0 {name}\n").as_bytes()).await?;
    }
    for (name, size) in &delta.resized {
        receiver.write(format!("resize {size} {name}\n").as_bytes()).await?;
    }

    let mut buffer = vec![0; BUFFER];
    for batch in &delta.batches {
        receiver.write(format!("write {batch}\n").as_bytes()).await?;
        let mut left = batch.size();
        while left > 0 {
            let bytes = sender.read(&mut buffer, left).await?;
            receiver.write(bytes).await?;
            let length = bytes.len().try_into().unwrap_or(left);
            left -= length;
            meter.add(length);
        }
    }

    sender.finish(drop).await?;
    receiver.write(b"end\n").await
}
