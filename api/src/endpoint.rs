//! A route is declared once, by [`endpoints!`]: router, access check, metrics, OpenAPI document and client all derive
//! from that.

use http::Method;

/// The part of a route that clients need.
pub(crate) struct Endpoint {
    pub(crate) method: Method,
    /// With `{name}` for one segment, and `{*name}` for all that follow.
    pub(crate) path: &'static str,
}

/// Declares the routes of a module: an [`Endpoint`] for each, and `fn routes`, which adds them to the server.
///
/// ```text
/// endpoints! {
///     tag "machines";
///
///     /// Sets the address plan
///     ADDRESS_PLAN_SET = PUT "/v1/address-plan" => set_plan,
///         Only(Write, AddressPlan), writes_if_match, body<AddressPlan>, done;
/// }
/// ```
///
/// The comment is the summary in the document, and the name in lower case its `operationId`. Behind the handler stand an
/// [`Allow`](crate::server::access::Allow) and methods of [`Operation`](crate::server::routes::Operation). `, and other::routes`
/// behind the tag adds the routes of another module.
macro_rules! endpoints {
    (
        tag $tag:literal $(, and $other:path)*;
        $(
            $(#[doc = $summary:literal])+
            $NAME:ident = $METHOD:ident $path:literal => $handler:expr,
                $Allow:ident $(($Verb:ident $(, $Kind:ident)?))?
                $(, $detail:ident $(<$($Type:ty),+>)? $(($argument:expr))?)*;
        )+
    ) => {
        $(
            $(#[doc = $summary])+
            pub(crate) const $NAME: crate::endpoint::Endpoint =
                crate::endpoint::Endpoint { method: http::Method::$METHOD, path: $path };
        )+

        pub(crate) fn routes(mut routes: crate::server::routes::Routes) -> crate::server::routes::Routes {
            $(
                let allow = crate::server::access::Allow::$Allow
                    $((crate::server::access::Verb::$Verb $(, crate::server::access::Kind::$Kind)?))?;
                let summary = concat!($($summary),+).trim_start();
                let operation = crate::server::routes::Operation::new($tag, stringify!($NAME), summary, allow)
                    $(.$detail $(::<$($Type),+>)? ($($argument)?))*;
                routes.add($NAME, $handler, operation);
            )+
            $(routes = $other(routes);)*
            routes
        }
    };
}

pub(crate) use endpoints;
