//! Asks an ssh master for a connection, as `ssh -W` does: see `PROTOCOL.mux` in OpenSSH.
//!
//! Running `ssh -W` would cost a process for each connection, and would not tell when the far side has accepted it.

use std::io::{self, IoSlice};
use std::mem::MaybeUninit;
use std::os::fd::AsFd as _;
use std::path::Path;
use std::pin::Pin;
use std::task::{Context, Poll};

use rustix::net::{SendAncillaryBuffer, SendAncillaryMessage, SendFlags, sendmsg};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWriteExt as _, Interest, ReadBuf};
use tokio::net::UnixStream;

use crate::live::etcd::ByteStream;

const VERSION: u32 = 4;
const HELLO: u32 = 0x0000_0001;
const NEW_STDIO_FORWARDING: u32 = 0x1000_0008;
const SESSION_OPENED: u32 = 0x8000_0006;

/// A connection to the control socket of an ssh master.
#[derive(Debug)]
pub(super) struct MuxConnection(UnixStream);

/// The receiving half of a forwarded connection.
struct TunnelReadHalf {
    stream: UnixStream,
    /// Keeps the forwarding open. The master ends it when this connection closes, even if etcdplan is killed.
    _control: MuxConnection,
}

impl MuxConnection {
    pub(super) async fn connect(socket: &Path) -> io::Result<Self> {
        let mut control = Self(UnixStream::connect(socket).await?);
        control.send(HELLO, &VERSION.to_be_bytes()).await?;
        if control.receive().await? != HELLO {
            return Err(io::ErrorKind::InvalidData.into());
        }
        Ok(control)
    }

    /// Returns when the master has ended.
    pub(super) async fn closed(mut self) {
        while self.receive().await.is_ok() {}
    }

    /// Asks the master's host to connect to `host:port`. Returns `None` if that fails; the master logs the reason.
    pub(super) async fn forward(
        mut self,
        host: &str,
        port: u16,
    ) -> io::Result<Option<Box<dyn ByteStream>>> {
        let (request_id, reserved) = (0_u32.to_be_bytes(), with_length(b"")?);
        let (host, port) = (with_length(host.as_bytes())?, u32::from(port).to_be_bytes());
        self.send(NEW_STDIO_FORWARDING, &[&request_id[..], &reserved, &host, &port].concat())
            .await?;

        // The master signals the end of a direction by closing its descriptor, so each direction needs its own pair.
        let (sent, received) = (self.share_pair().await?, self.share_pair().await?);
        if self.receive().await? != SESSION_OPENED {
            return Ok(None);
        }
        Ok(Some(Box::new(tokio::io::join(
            TunnelReadHalf { stream: received, _control: self },
            sent,
        ))))
    }

    /// Gives the master one end of a new pair of sockets, and returns the other.
    async fn share_pair(&self) -> io::Result<UnixStream> {
        let (ours, theirs) = UnixStream::pair()?;
        let send = || {
            let descriptors = [theirs.as_fd()];
            let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(1))];
            let mut rights = SendAncillaryBuffer::new(&mut space);
            rights.push(SendAncillaryMessage::ScmRights(&descriptors));
            Ok(sendmsg(&self.0, &[IoSlice::new(&[0])], &mut rights, SendFlags::empty())?)
        };
        self.0.async_io(Interest::WRITABLE, send).await?;
        Ok(ours)
    }

    async fn send(&mut self, kind: u32, body: &[u8]) -> io::Result<()> {
        self.0.write_all(&with_length(&[&kind.to_be_bytes(), body].concat())?).await
    }

    /// Reads a message, and returns its kind.
    async fn receive(&mut self) -> io::Result<u32> {
        let length = self.0.read_u32().await?;
        let mut message = (&mut self.0).take(length.into());
        let kind = message.read_u32().await?;
        tokio::io::copy(&mut message, &mut tokio::io::sink()).await?;
        Ok(kind)
    }
}

fn with_length(bytes: &[u8]) -> io::Result<Vec<u8>> {
    let length = u32::try_from(bytes.len()).map_err(io::Error::other)?;
    Ok([&length.to_be_bytes(), bytes].concat())
}

impl AsyncRead for TunnelReadHalf {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_read(context, buffer)
    }
}
