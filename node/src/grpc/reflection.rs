//! gRPC reflection, so that tools such as grpcurl need no `.proto` files.

use std::collections::BTreeSet;

use tonic_reflection::server::Builder;

use crate::transport::calls::CALLS;

/// Describes the services of the API port.
pub(crate) fn builder() -> Builder<'static> {
    let services: BTreeSet<_> = CALLS.iter().filter_map(|call| call.path.split('/').nth(1)).collect();
    let descriptors = [
        zyflow_api::FILE_DESCRIPTOR_SET,
        tonic_health::pb::FILE_DESCRIPTOR_SET,
        tonic_reflection::pb::v1::FILE_DESCRIPTOR_SET,
        tonic_reflection::pb::v1alpha::FILE_DESCRIPTOR_SET,
    ];
    let builder = descriptors.into_iter().fold(Builder::configure(), Builder::register_encoded_file_descriptor_set);
    services.into_iter().fold(builder, Builder::with_service_name)
}
