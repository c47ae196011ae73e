//! Answers that are bytes already: they go into the stream as they are, and requests come out of it as messages.

use std::marker::PhantomData;

use bytes::{BufMut, Bytes};
use prost::Message;
use tonic::Status;
use tonic::codec::{Codec, DecodeBuf, Decoder, EncodeBuf, Encoder};

/// An encoded message.
pub(super) trait Written: Send + 'static {
    /// Writes it.
    fn write(self, out: &mut impl BufMut) -> Result<(), Status>;
}

impl Written for Bytes {
    fn write(self, out: &mut impl BufMut) -> Result<(), Status> {
        out.put(self);
        Ok(())
    }
}

/// Answers with `A`, and asks with `Q`.
pub(super) struct WrittenCodec<A, Q>(PhantomData<fn() -> (A, Q)>);

impl<A, Q> Default for WrittenCodec<A, Q> {
    fn default() -> Self {
        Self(PhantomData)
    }
}

impl<A: Written, Q: Message + Default + 'static> Codec for WrittenCodec<A, Q> {
    type Encode = A;
    type Decode = Q;
    type Encoder = Self;
    type Decoder = Self;

    fn encoder(&mut self) -> Self {
        Self::default()
    }

    fn decoder(&mut self) -> Self {
        Self::default()
    }
}

impl<A: Written, Q> Encoder for WrittenCodec<A, Q> {
    type Item = A;
    type Error = Status;

    fn encode(&mut self, item: A, out: &mut EncodeBuf<'_>) -> Result<(), Status> {
        item.write(out)
    }
}

impl<A, Q: Message + Default> Decoder for WrittenCodec<A, Q> {
    type Item = Q;
    type Error = Status;

    fn decode(&mut self, bytes: &mut DecodeBuf<'_>) -> Result<Option<Q>, Status> {
        let request = Q::decode(bytes);
        request.map(Some).map_err(|error| Status::internal(format!("the request can't be decoded: {error}")))
    }
}
