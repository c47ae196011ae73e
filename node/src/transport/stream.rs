//! A connection past its TLS handshake, with what is known of it: on the API port, who is at the other end.

use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;
use tonic::transport::server::Connected;
use zyflow_crypto::{AccessToken, Holder};

/// Pause after a connection that can't be accepted: what is missing, descriptors for one, may be there again.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// The next connection of a port, as long as somebody takes them.
pub(crate) async fn next_connection<T>(
    listener: &TcpListener,
    taken_by: &mpsc::Sender<T>,
) -> Option<(TcpStream, SocketAddr)> {
    loop {
        let accepted = tokio::select! {
            accepted = listener.accept() => accepted,
            () = taken_by.closed() => return None,
        };
        match accepted {
            Ok(accepted) => return Some(accepted),
            Err(error) => {
                tracing::warn!(%error, "a connection can't be accepted");
                tokio::time::sleep(ACCEPT_PAUSE).await;
            }
        }
    }
}

/// Ends when a connection has to, with the reason.
pub(crate) type Over = Pin<Box<dyn Future<Output = String> + Send>>;

/// What a connection is made of: TLS, or a pipe within this process.
pub trait Io: AsyncRead + AsyncWrite + Send + Unpin + 'static {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin + 'static> Io for T {}

/// The connection, and what its requests carry along.
pub struct ApiStream<I = Caller> {
    inner: Box<dyn Io>,
    info: I,
    over: Option<Over>,
}

/// Who is at the other end of an API connection; in the extensions of each of its requests.
#[derive(Clone, Debug)]
pub struct Caller {
    /// The holder of the certificate that they showed, if they did.
    pub holder: Option<Holder>,
    /// The token that they showed to the console, which makes this connection for them.
    pub token: Option<AccessToken>,
    /// Whether they are on this machine.
    pub is_near: bool,
}

impl<I> ApiStream<I> {
    /// A connection of which `info` is known.
    #[must_use]
    pub fn new(inner: impl Io, info: I) -> Self {
        Self { inner: Box::new(inner), info, over: None }
    }

    /// Closes it as soon as `over` ends, also where nobody says anything.
    #[must_use]
    pub(crate) fn until(self, over: Over) -> Self {
        Self { over: Some(over), ..self }
    }
}

impl<I: Clone + Send + Sync + 'static> Connected for ApiStream<I> {
    type ConnectInfo = I;

    fn connect_info(&self) -> I {
        self.info.clone()
    }
}

impl<I: Unpin> AsyncRead for ApiStream<I> {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        if let Some(Poll::Ready(reason)) = self.over.as_mut().map(|over| over.as_mut().poll(cx)) {
            let error = io::Error::new(io::ErrorKind::PermissionDenied, reason.clone());
            self.over = Some(Box::pin(std::future::ready(reason)));
            return Poll::Ready(Err(error));
        }
        Pin::new(&mut self.inner).poll_read(cx, buf)
    }
}

impl<I: Unpin> AsyncWrite for ApiStream<I> {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.inner).poll_write(cx, buf)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.inner).poll_write_vectored(cx, bufs)
    }

    fn is_write_vectored(&self) -> bool {
        self.inner.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.inner).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.inner).poll_shutdown(cx)
    }
}
