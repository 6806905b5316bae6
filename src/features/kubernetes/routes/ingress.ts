// The kinds Ingress and IngressClass. An IngressClass does not decide who may use its class.

import type { IIngress } from "kubernetes-models/networking.k8s.io/v1/Ingress";
import type { IIngressBackend } from "kubernetes-models/networking.k8s.io/v1/IngressBackend";
import type { IIngressClass } from "kubernetes-models/networking.k8s.io/v1/IngressClass";
import type { IIngressRule } from "kubernetes-models/networking.k8s.io/v1/IngressRule";
import { automationsOf } from "../../../model/state/automation/records.ts";
import { compareText } from "../../../model/state/index.ts";
import { objectsOfKind } from "../../../model/state/objects/stored-object.ts";
import { listStoredClasses } from "../../../model/state/routes/route-classes.ts";
import { ingressAddressSource, listIngressAddresses } from "../cluster/facts.ts";
import { ageColumn, nameColumn } from "../columns.ts";
import type { Findings } from "../findings.ts";
import { checkName, checkPort } from "../names.ts";
import type { Resource, WriteContext } from "../resource.ts";
import { checkMisrouting } from "./check-misrouting.ts";
import { builtInClass, checkController, controllerName } from "./classes.ts";
import { closeRefusedIngress } from "./close-refused.ts";
import { withClasses } from "./compile-classes.ts";
import { compileIngress, compileRules } from "./compile-ingress.ts";
import { findClassFailure } from "./conditions.ts";
import { inspectCors } from "./cors-annotations.ts";
import { keepRestricted } from "./keep-restricted.ts";
import { removeObsoletePlaceholders } from "./placeholders.ts";
import { classAnnotation } from "./read-classes.ts";
import { checkHost, checkLiteralPath } from "./route-support.ts";

const api = { group: "networking.k8s.io", version: "v1" };
const defaultAnnotation = "ingressclass.kubernetes.io/is-default-class";

export const ingresses: Resource<IIngress> = {
  ...api,
  kind: "Ingress",
  plural: "ingresses",
  shortNames: ["ing"],
  isNamespaced: true,
  columns: [
    nameColumn,
    { name: "Class", cell: ({ spec }) => spec?.ingressClassName ?? "<none>" },
    {
      name: "Hosts",
      cell: ({ spec }) => spec?.rules?.flatMap(({ host }) => host || []).join(",") || "*",
    },
    {
      name: "Address",
      cell: ({ status }) =>
        (status?.loadBalancer?.ingress ?? []).map(({ ip, hostname }) => ip ?? hostname).join(","),
    },
    { name: "Ports", cell: ({ spec }) => (spec?.tls?.length ? "80, 443" : "80") },
    ageColumn,
  ],
  stored: {
    hasGeneration: true,
    guard: {
      beforeCommit: keepRestricted,
      afterRefusal: closeRefusedIngress,
      cleanUp: removeObsoletePlaceholders,
    },
    prepare: setDefaultClass,
    validate(ingress, { findings, previous }) {
      validateIngress(findings, ingress);
      checkMisrouting(ingress, { findings, previous });
      const legacy = ingress.metadata?.annotations?.[classAnnotation];
      if (
        !previous &&
        legacy !== undefined &&
        legacy !== (ingress.spec?.ingressClassName ?? legacy)
      )
        findings.invalid(
          `annotations.${classAnnotation}`,
          legacy,
          "it differs from spec.ingressClassName. Remove it",
        );
    },
    compile: (ingress, context) => ({
      record: withClasses(compileIngress(ingress, context), ingress, context),
    }),
    inspect(ingress, context) {
      compileRules(context.findings, ingress);
      inspectCors(ingress, context);
    },
    // As in Kubernetes, an Ingress that is not served has no address. It can have no conditions.
    present(ingress, stored, view) {
      const failure = findClassFailure(view.state, listStoredClasses(stored.record));
      const loadBalancer = failure ? {} : { ingress: listIngressAddresses(view) };
      return { ...ingress, status: { loadBalancer } };
    },
    inputs: (_stored, { state }) => [
      ingressAddressSource(state),
      automationsOf(state, "routeClass"),
    ],
  },
};

/** An Ingress without a class gets the newest default, which may be private. */
function setDefaultClass(
  { metadata, spec }: IIngress,
  { view, previous }: WriteContext<IIngress>,
): void {
  if (!spec || spec.ingressClassName || metadata?.annotations?.[classAnnotation] !== undefined)
    return;
  // As in Kubernetes, a later default does not reach an Ingress that never had a class.
  if (previous && !previous.spec?.ingressClassName) return;
  const [newest] = [...objectsOfKind(view.state, "IngressClass").values()]
    .filter((object) => view.decode(object).metadata?.annotations?.[defaultAnnotation] === "true")
    .sort((a, b) => b.createdAtMs - a.createdAtMs || compareText(a.name, b.name));
  if (newest) spec.ingressClassName ??= newest.name;
}

function validateIngress(findings: Findings, { spec = {} }: IIngress): void {
  const { rules = [], tls = [], defaultBackend, ingressClassName } = spec;
  if (rules.length === 0 && defaultBackend === undefined)
    findings.invalid("spec", spec.rules, "set rules or defaultBackend");
  if (defaultBackend) checkBackend(findings, "spec.defaultBackend", defaultBackend);
  for (const [i, rule] of rules.entries()) checkRule(findings, `spec.rules[${i}]`, rule);
  for (const [i, { hosts = [], secretName }] of tls.entries()) {
    for (const [j, host] of hosts.entries())
      if (host) checkHost(findings, `spec.tls[${i}].hosts[${j}]`, host);
      else findings.invalid(`spec.tls[${i}].hosts[${j}]`, host, "name a host, or remove the item");
    if (secretName) checkName(findings, `spec.tls[${i}].secretName`, secretName, "dnsSubdomain");
  }
  if (ingressClassName !== undefined)
    checkName(findings, "spec.ingressClassName", ingressClassName, "dnsSubdomain");
}

function checkRule(findings: Findings, rule: string, { host, http }: IIngressRule): void {
  checkHost(findings, `${rule}.host`, host);
  if (http && !http.paths?.length) findings.required(`${rule}.http.paths`);
  for (const [i, { path = "", pathType, backend }] of (http?.paths ?? []).entries()) {
    const at = `${rule}.http.paths[${i}]`;
    if (pathType === undefined) findings.required(`${at}.pathType`, "use Prefix or Exact");
    findings.oneOf(`${at}.pathType`, pathType, ["Exact", "ImplementationSpecific", "Prefix"]);
    if (pathType === "Exact" || pathType === "Prefix" || /^[^/]/.test(path))
      checkLiteralPath(findings, `${at}.path`, path);
    checkBackend(findings, `${at}.backend`, backend);
  }
}

function checkBackend(
  findings: Findings,
  at: string,
  { service, resource }: IIngressBackend = {},
): void {
  if (!service === !resource) findings.invalid(at, "", "set either service or resource");
  if (service === undefined || resource) return;
  checkName(findings, `${at}.service.name`, service.name || undefined, "serviceName");
  const { name, number } = service.port ?? {};
  if (name && number) findings.invalid(at, "", "set either the port's name or its number");
  else if (name || number)
    checkPort(findings, `${at}.service.port.${name ? "name" : "number"}`, name || number);
  else findings.required(at, "set the port's name or number");
}

export const ingressClasses: Resource<IIngressClass> = {
  ...api,
  kind: "IngressClass",
  plural: "ingressclasses",
  isNamespaced: false,
  columns: [
    nameColumn,
    { name: "Controller", cell: ({ spec }) => spec?.controller ?? "" },
    { name: "Parameters", cell: ({ spec }) => spec?.parameters?.name ?? "<none>" },
    ageColumn,
  ],
  stored: {
    hasGeneration: true,
    setDefaults({ spec }) {
      if (spec?.parameters) spec.parameters.scope ??= "Cluster";
    },
    validate: ({ spec }, { findings, previous }) =>
      checkController(findings, "spec.controller", spec?.controller, previous?.spec?.controller),
  },
  derived: builtInClass("IngressClass", (metadata) => ({
    apiVersion: "networking.k8s.io/v1",
    kind: "IngressClass",
    metadata,
    spec: { controller: controllerName },
  })),
};
