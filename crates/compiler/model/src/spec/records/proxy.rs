//! The `sentinel.proxy` table of a deployment.

use std::net::IpAddr;

use crate::spec::SecretRef;
use crate::spec::decode::{Decode, Decoder, record, report_invalid, report_wrong_type};
use crate::spec::raw::{RawNode, RawValue};
use crate::spec::scalars::Port;
use crate::spec::shape::{DescribeSyntax, Scalar, ScalarSyntax, Shape};

record! {
    /// One address that leads to the current primary, for clients that cannot ask the sentinels. HAProxy serves it.
    "a proxy table"
    pub struct ProxySpec {
        /// The password of the user `proxy`, which can only ask who the primary is.
        password: required SecretRef,
        /// The port for clients (that of the servers if absent).
        port: optional Port,
        /// The IP address that it listens on (`"127.0.0.1"` if absent). Containers listen on `"0.0.0.0"`, unless this is
        /// `"::"`.
        bind: optional IpAddr,
    }
}

impl Decode for IpAddr {
    const EXPECTED: &'static str = "an IP address";

    fn decode(node: &RawNode, decoder: &mut Decoder<'_>) -> Option<Self> {
        let RawValue::Text(text) = &node.value else {
            return report_wrong_type(node, Self::EXPECTED, decoder);
        };
        let help = "write an address of the machine that runs the proxy, or \"0.0.0.0\" for all of them";
        text.parse().ok().or_else(|| report_invalid(node.span, "this is not an IP address", help, decoder))
    }
}

impl DescribeSyntax for IpAddr {
    fn shape() -> Shape {
        Shape::Scalar(&Scalar {
            name: "IP address",
            doc: "An IPv4 or IPv6 address, such as `\"10.0.1.5\"`.",
            forms: &[ScalarSyntax::Text(Some("^[0-9A-Fa-f.:]+$"))],
        })
    }
}
