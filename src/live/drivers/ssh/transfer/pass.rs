//! One pass of a copy: list, compare, send, read back.

use futures_util::future::try_join;

use crate::base::finding::Finding;
use crate::live::drivers::ssh::script_runner::RunningScript;
use crate::live::drivers::ssh::transfer::batch::BlockBatch;
use crate::live::drivers::ssh::transfer::contents::{CopyDelta, DirectoryWriter};
use crate::live::drivers::ssh::transfer::progress::{CopyMeter, CopyStage};
use crate::live::drivers::ssh::transfer::{DataTransfer, TransferHost};

/// How many bytes of the data etcdplan holds at a time.
const BUFFER: usize = 256 << 10;

impl DataTransfer<'_> {
    /// Makes the copy equal to the files that `list` prints on the old host. Returns the bytes sent.
    pub(super) async fn pass(
        &mut self,
        list: &'static str,
        meter: &CopyMeter<'_>,
    ) -> Result<u64, Finding> {
        let Self { source, target } = self;
        let (data, copy) = try_join(source.call(list), target.call("list_copy")).await?;
        source.contents.list(&data, DirectoryWriter::Etcd);
        target.contents.list(&copy, DirectoryWriter::Transfer);

        let (of_data, of_copy) = (source.contents.unknown(), target.contents.unknown());
        meter
            .begin(CopyStage::Comparing, BlockBatch::total(&of_data) + BlockBatch::total(&of_copy));
        try_join(
            source.read_digests("use ''\ndigests", &of_data, meter),
            target.read_digests("use .partial\ndigests", &of_copy, meter),
        )
        .await?;

        let delta = source.contents.delta(&target.contents);
        if delta == CopyDelta::default() {
            return Ok(0);
        }

        let mut receiver = target.start("receive").await?;
        meter.begin(CopyStage::Sending, BlockBatch::total(&delta.batches));
        send(&delta, source.start("send").await?, &mut receiver, meter).await?;

        target.contents.forget(&delta);
        let written = target.contents.unknown();
        meter.begin(CopyStage::Verifying, BlockBatch::total(&written));
        let lines = ask_for_digests(receiver, &written, meter).await?;
        target.contents.list_after_writing(&lines);
        target.contents.add_digests(&written, &lines);
        Ok(BlockBatch::total(&delta.batches))
    }
}

impl TransferHost<'_> {
    async fn read_digests(
        &mut self,
        main: &'static str,
        batches: &[BlockBatch],
        meter: &CopyMeter<'_>,
    ) -> Result<(), Finding> {
        if !batches.is_empty() {
            let lines = ask_for_digests(self.start(main).await?, batches, meter).await?;
            self.contents.add_digests(batches, &lines);
        }
        Ok(())
    }
}

async fn ask_for_digests(
    mut call: RunningScript,
    batches: &[BlockBatch],
    meter: &CopyMeter<'_>,
) -> Result<Vec<String>, Finding> {
    let requests = batches.iter().enumerate().map(|(number, batch)| format!("{number} {batch}\n"));
    let answered = |line: &str| {
        batches.get(line.strip_prefix("batch ")?.split(' ').next()?.parse::<usize>().ok()?)
    };

    write_requests(&mut call, requests).await?;
    let mut lines = Vec::new();
    let keep = |line: String| {
        meter.add(answered(&line).map_or(0, BlockBatch::size));
        lines.push(line);
    };
    call.finish(keep).await.map(|()| lines)
}

/// Sends all requests, followed by `end`. A script reads all of them before it answers, so this cannot deadlock.
async fn write_requests(
    call: &mut RunningScript,
    requests: impl Iterator<Item = String>,
) -> Result<(), Finding> {
    let text: String = requests.chain(["end\n".to_owned()]).collect();
    call.write(text.as_bytes()).await
}

async fn send(
    delta: &CopyDelta,
    mut sender: RunningScript,
    receiver: &mut RunningScript,
    meter: &CopyMeter<'_>,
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
