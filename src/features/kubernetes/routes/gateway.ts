// The kinds Gateway and GatewayClass. Every gateway stands for the proxy.

import type { IGateway } from "@kubernetes-models/gateway-api/gateway.networking.k8s.io/v1/Gateway";
import type { IGatewayClass } from "@kubernetes-models/gateway-api/gateway.networking.k8s.io/v1/GatewayClass";
import { anyHost } from "../../../model/spec/network/ingress-patterns.ts";
import { automationsOf } from "../../../model/state/automation/records.ts";
import { recordsOf, type StoredObject } from "../../../model/state/objects/stored-object.ts";
import { attachRoute } from "../../../model/state/routes/attachment.ts";
import { allowedByClasses, listStoredClasses } from "../../../model/state/routes/route-classes.ts";
import type { GatewayListener } from "../../../model/state/routes/route-record.ts";
import { ingressAddressSource, listIngressAddresses } from "../cluster/facts.ts";
import { ageColumn, nameColumn } from "../columns.ts";
import type { Findings } from "../findings.ts";
import { checkName, checkPort } from "../names.ts";
import { namespaceOf } from "../object.ts";
import type { InspectContext, Resource, View, WriteContext } from "../resource.ts";
import { checkSelector, toSelector } from "../selectors.ts";
import { builtInClass, checkController, controllerName } from "./classes.ts";
import { closeRefusedGateway } from "./close-refused.ts";
import { withClasses } from "./compile-classes.ts";
import { buildCondition, findClassFailure } from "./conditions.ts";
import { keepRestricted } from "./keep-restricted.ts";
import { removeObsoletePlaceholders, reportPlaceholder } from "./placeholders.ts";
import { areAllPrivate } from "./private-addresses.ts";
import { isConfirmedPublic, publicAnnotation } from "./public-annotation.ts";
import { checkHost } from "./route-support.ts";

type Listener = IGateway["spec"]["listeners"][number];

export const gatewayApi = { group: "gateway.networking.k8s.io", version: "v1" };
const maxListeners = 64;
/** A listener of Traefik names the port of its container, which its chart publishes as the usual one. */
const listenerPorts = { HTTP: { usual: 80, traefik: 8000 }, HTTPS: { usual: 443, traefik: 8443 } };

export const gateways: Resource<IGateway> = {
  ...gatewayApi,
  kind: "Gateway",
  plural: "gateways",
  shortNames: ["gtw"],
  isNamespaced: true,
  columns: [
    nameColumn,
    { name: "Class", cell: ({ spec }) => spec.gatewayClassName },
    { name: "Address", cell: ({ status }) => status?.addresses?.[0]?.value ?? "" },
    {
      name: "Programmed",
      cell: ({ status }) =>
        status?.conditions?.find(({ type }) => type === "Programmed")?.status ?? "",
    },
    ageColumn,
  ],
  stored: {
    hasGeneration: true,
    guard: {
      beforeCommit: keepRestricted,
      afterRefusal: closeRefusedGateway,
      cleanUp: removeObsoletePlaceholders,
    },
    setDefaults({ spec }) {
      for (const listener of spec.listeners ?? []) {
        const { allowedRoutes, tls } = listener;
        listener.allowedRoutes = {
          ...allowedRoutes,
          namespaces: { from: "Same", ...allowedRoutes?.namespaces },
        };
        if (tls) tls.mode ??= "Terminate";
        if (tls?.certificateRefs)
          tls.certificateRefs = tls.certificateRefs.map((each) => ({
            group: "",
            kind: "Secret",
            ...each,
          }));
      }
    },
    validate(gateway, context) {
      validateGateway(gateway, context);
      checkListenerPorts(gateway, context.previous, context.findings);
    },
    inspect(gateway, context) {
      validateGateway(gateway, context);
      checkListenerPorts(gateway, gateway, context.findings);
    },
    compile(gateway, context) {
      const listeners = gateway.spec.listeners.flatMap(
        (listener) => compileListener(listener, namespaceOf(gateway)) ?? [],
      );
      const record = withClasses({ type: "gateway", listeners }, gateway, context);
      if (allowedByClasses(context.view.state, listStoredClasses(record)) === undefined)
        checkPrivateAddresses(gateway, context);
      return { record };
    },
    present: presentGateway,
    inputs: (_stored, { state }) => [
      ingressAddressSource(state),
      recordsOf(state, "route"),
      recordsOf(state, "namespace"),
      automationsOf(state, "routeClass"),
    ],
  },
};

/** Only a new request is refused: earlier releases stored them. */
function checkPrivateAddresses(gateway: IGateway, { findings, previous }: WriteContext<IGateway>) {
  const isPrivate = ({ spec }: IGateway) =>
    areAllPrivate(spec.addresses?.map(({ value = "" }) => value) ?? []);
  if (!isPrivate(gateway) || isConfirmedPublic(gateway) || (previous && isPrivate(previous)))
    return;
  findings.forbidden(
    "spec.addresses",
    `they are private, but every node would serve the routes to everyone. Use a class that \`skein route class set NAME --allow CIDR\` restricts, or annotate the Gateway with ${publicAnnotation}: "true"`,
  );
}

function validateGateway(gateway: IGateway, { findings }: InspectContext): void {
  const { gatewayClassName, listeners = [] } = gateway.spec;
  reportPlaceholder(findings, gateway.metadata);
  if (!gatewayClassName) findings.required("spec.gatewayClassName");
  if (listeners.length === 0 || listeners.length > maxListeners)
    findings.invalid("spec.listeners", listeners.length, `list 1 to ${maxListeners} listeners`);
  for (const [i, listener] of listeners.slice(0, maxListeners).entries()) {
    const at = `spec.listeners[${i}]`;
    if (listeners.findIndex(({ name }) => name === listener.name) < i)
      findings.duplicate(at, listener.name);
    checkListener(findings, at, listener);
    checkCertificates(findings, `${at}.tls`, listener, namespaceOf(gateway));
  }
}

function checkListener(findings: Findings, at: string, listener: Listener): void {
  const { name, hostname, port, protocol = "", allowedRoutes } = listener;
  checkName(findings, `${at}.name`, name, "dnsSubdomain");
  checkHost(findings, `${at}.hostname`, hostname);
  checkPort(findings, `${at}.port`, port);
  if (protocol !== "HTTP" && protocol !== "HTTPS")
    findings.forbidden(
      `${at}.protocol`,
      `a Gateway serves HTTP and HTTPS, not "${protocol}". Use a Service of type LoadBalancer`,
    );
  const { from, selector } = allowedRoutes?.namespaces ?? {};
  findings.oneOf(`${at}.allowedRoutes.namespaces.from`, from, ["All", "Selector", "Same"]);
  if (from === "Selector" && !selector)
    findings.required(`${at}.allowedRoutes.namespaces.selector`);
  checkSelector(findings, `${at}.allowedRoutes.namespaces.selector`, selector);
}

/**
 * A firewall may guard the port of a listener, but not that of the proxy. Only a new port is
 * refused: earlier releases stored them.
 */
function checkListenerPorts(
  { spec }: IGateway,
  previous: IGateway | undefined,
  findings: Findings,
) {
  for (const [i, { name, port, protocol }] of (spec.listeners ?? []).entries()) {
    if (protocol !== "HTTP" && protocol !== "HTTPS") continue;
    const { usual, traefik } = listenerPorts[protocol];
    if (port === usual || (port === traefik && spec.gatewayClassName === "traefik")) continue;
    const at = `spec.listeners[${i}].port`;
    const detail = `a listener gets no port of its own, such as ${port}: every node serves all routes on its ${protocol} port. Write ${usual}, and keep routes apart by host name or class`;
    if (previous?.spec.listeners.some((old) => old.name === name && old.port === port))
      findings.alert(at, detail);
    else findings.forbidden(at, detail);
  }
}

function checkCertificates(
  findings: Findings,
  at: string,
  { protocol, tls }: Listener,
  own: string,
): void {
  if (tls && protocol === "HTTP")
    findings.forbidden(at, "an HTTP listener has no TLS. Use the protocol HTTPS");
  findings.oneOf(`${at}.mode`, tls?.mode, ["Terminate"]);
  for (const [i, { group, kind, name, namespace = own }] of (
    tls?.certificateRefs ?? []
  ).entries()) {
    const path = `${at}.certificateRefs[${i}]`;
    checkName(findings, `${path}.name`, name, "dnsSubdomain");
    if ((group && group !== "core") || kind !== "Secret" || namespace !== own)
      findings.forbidden(
        path,
        `only a Secret in the namespace ${own} can be used. Copy the certificate there`,
      );
    if (i > 0)
      findings.alert(path, "only the first certificate is used. Add a listener for each host name");
  }
}

function compileListener(listener: Listener, namespace: string): GatewayListener | undefined {
  const { name, port, hostname: host = anyHost, protocol, tls, allowedRoutes = {} } = listener;
  const { kinds = [], namespaces: { from, selector = {} } = {} } = allowedRoutes;
  if (kinds.length > 0 && !kinds.some(({ kind }) => kind === "HTTPRoute")) return undefined;
  const same = { matchLabels: { "kubernetes.io/metadata.name": namespace } };
  const namespaces = from === "All" ? [] : toSelector(from === "Selector" ? selector : same);
  const secret = tls?.certificateRefs?.[0]?.name;
  return {
    name,
    port,
    host,
    namespaces,
    ...(protocol === "HTTPS" && { tls: secret ? { secret } : {} }),
  };
}

function presentGateway(gateway: IGateway, stored: StoredObject, view: View): IGateway {
  const attachments = [...recordsOf(view.state, "route").values()].map((route) =>
    (route.record.parents ?? [])
      .filter(({ namespace, name }) => namespace === stored.namespace && name === stored.name)
      .flatMap((parent) =>
        attachRoute(view.state, route, parent).listeners.map(({ name }) => name),
      ),
  );
  const failure = findClassFailure(view.state, listStoredClasses(stored.record));
  const conditions = ["Accepted", "Programmed"].map((type) =>
    buildCondition(gateway, type, failure),
  );
  const listeners = gateway.spec.listeners.map(({ name }) => ({
    name,
    attachedRoutes: attachments.filter((names) => names.includes(name)).length,
    supportedKinds: [{ group: gatewayApi.group, kind: "HTTPRoute" }],
    conditions: [...conditions, buildCondition(gateway, "ResolvedRefs")],
  }));
  const addresses = listIngressAddresses(view).map(({ ip, hostname = "" }) =>
    ip ? { type: "IPAddress", value: ip } : { type: "Hostname", value: hostname },
  );
  return { ...gateway, status: { addresses: failure ? [] : addresses, conditions, listeners } };
}

export const gatewayClasses: Resource<IGatewayClass> = {
  ...gatewayApi,
  kind: "GatewayClass",
  plural: "gatewayclasses",
  shortNames: ["gc"],
  isNamespaced: false,
  columns: [
    nameColumn,
    { name: "Controller", cell: ({ spec }) => spec.controllerName },
    { name: "Accepted", cell: () => "True" },
    ageColumn,
  ],
  stored: {
    hasGeneration: true,
    validate: ({ spec }, { findings, previous }) =>
      checkController(
        findings,
        "spec.controllerName",
        spec.controllerName,
        previous?.spec.controllerName,
      ),
    present: presentClass,
  },
  derived: builtInClass("GatewayClass", (metadata) =>
    presentClass({
      apiVersion: "gateway.networking.k8s.io/v1",
      kind: "GatewayClass",
      metadata,
      spec: { controllerName },
    }),
  ),
};

function presentClass(object: IGatewayClass): IGatewayClass {
  return { ...object, status: { conditions: [buildCondition(object, "Accepted")] } };
}
