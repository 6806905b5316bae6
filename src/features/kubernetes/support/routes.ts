import { alerts, refused, type Verdicts, warns, works } from "./verdict.ts";

const everyController = "Skein's proxy stands in for every controller";
const noController = "has no effect: Skein's proxy takes no controller settings";

export const routeVerdicts: Verdicts = {
  ...works("IngressSpec", "rules tls defaultBackend"),
  ...works(
    "IngressSpec",
    "ingressClassName",
    "An admin decides who may use a class that Skein does not know",
  ),
  ...works("IngressRule", "host http"),
  ...works("HTTPIngressRuleValue", "paths"),
  ...works("HTTPIngressPath", "pathType backend"),
  ...works("HTTPIngressPath", "path", "A regular expression must amount to a prefix"),
  ...works("IngressBackend", "service"),
  ...refused("IngressBackend", "resource", "custom resources are not served. Name a Service"),
  ...works("IngressServiceBackend", "name port"),
  ...works("ServiceBackendPort", "name number"),
  ...works("IngressTLS", "hosts"),
  ...works("IngressTLS", "secretName", "Skein's issuer stands in while the Secret is missing"),
  ...works("IngressClassSpec", "controller", everyController),
  ...warns("IngressClassSpec", "parameters", noController),

  ...works("GatewayClassSpec", "controllerName", everyController),
  ...works("GatewayClassSpec", "description"),
  ...warns("GatewayClassSpec", "parametersRef", noController),
  ...works("GatewaySpec", "gatewayClassName listeners"),
  ...alerts(
    "GatewaySpec",
    "addresses",
    "has no effect: every node serves the routes on its own addresses",
  ),
  ...warns("GatewaySpec", "infrastructure allowedListeners", noController),
  ...warns("GatewaySpec", "defaultScope", "has no effect: routes must name their Gateway", [
    "None",
  ]),
  ...refused(
    "GatewaySpec",
    "tls",
    "the proxy neither checks nor sends client certificates. Use a Service of type LoadBalancer",
  ),
  ...works("Listener", "name hostname tls allowedRoutes"),
  ...works(
    "Listener",
    "protocol port",
    "HTTP with port 80 and HTTPS with 443, or 8000 and 8443 in the class `traefik`. They are served on the nodes' own ports",
  ),
  ...works("ListenerTLSConfig", "mode", "Terminate"),
  ...works("ListenerTLSConfig", "certificateRefs", "One Secret in the Gateway's namespace"),
  ...refused(
    "ListenerTLSConfig",
    "options",
    "the proxy would not enforce another controller's TLS settings. Remove them",
  ),
  ...works("SecretObjectReference", "group kind name namespace"),
  ...works("AllowedRoutes", "kinds namespaces"),
  ...works("RouteGroupKind", "group kind"),
  ...works("RouteNamespaces", "from selector"),

  ...works("HTTPRouteSpec", "parentRefs rules"),
  ...works("HTTPRouteSpec", "hostnames", "A wildcard matches one label"),
  ...refused(
    "HTTPRouteSpec",
    "useDefaultGateways",
    "there are no default Gateways. Name one in parentRefs",
    ["None"],
  ),
  ...works("ParentReference", "group kind name namespace port sectionName"),
  ...works("HTTPRouteRule", "name matches filters timeouts"),
  ...works("HTTPRouteRule", "backendRefs", "Services in the route's namespace"),
  ...warns(
    "HTTPRouteRule",
    "retry",
    "has no effect: the proxy retries only requests that are safe to repeat",
  ),
  ...refused(
    "HTTPRouteRule",
    "sessionPersistence",
    "is not implemented. Use an Ingress with the annotation nginx.ingress.kubernetes.io/affinity: cookie",
  ),
  ...works("HTTPRouteMatch", "path", "Exact and PathPrefix"),
  ...refused(
    "HTTPRouteMatch",
    "headers method queryParams",
    "the proxy routes by host and path only. Give these requests their own host or path",
  ),
  ...works("HTTPPathMatch", "type value"),
  ...works("HTTPBackendRef", "group kind name namespace port weight filters"),
  ...works(
    "HTTPRouteTimeouts",
    "request backendRequest",
    "The shorter one limits the wait for the response headers",
  ),
  ...works(
    "HTTPRouteFilter",
    "type requestHeaderModifier responseHeaderModifier requestRedirect urlRewrite",
  ),
  ...refused(
    "HTTPRouteFilter",
    "cors extensionRef externalAuth requestMirror",
    "the proxy does not have this filter. Do it in the application, or in a proxy pod",
  ),
  ...works("HTTPHeaderFilter", "set add remove"),
  ...works("HTTPHeader", "name value"),
  ...works("HTTPRequestRedirectFilter", "scheme hostname port path statusCode"),
  ...works("HTTPURLRewriteFilter", "hostname path"),
  ...works("HTTPPathModifier", "type replaceFullPath replacePrefixMatch"),
};
