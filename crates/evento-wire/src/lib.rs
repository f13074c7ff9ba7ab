//! The Evento v2 wire protocol: framing, chunking, the CBOR dialect and typed envelopes.
