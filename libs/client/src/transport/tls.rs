//! The crypto provider.

pub(super) use onward_formats::tls::install_provider as use_ring;
