// Translates the CORS annotations of ingress-nginx, with its defaults.

import type { IIngress } from "kubernetes-models/networking.k8s.io/v1/Ingress";
import { isCorsOrigin } from "../../../model/spec/network/ingress-patterns.ts";
import type { Cors } from "../../../model/spec/network/ingress-spec.ts";
import { findObject, hasRecord } from "../../../model/state/objects/stored-object.ts";
import { sameValue } from "../../../model/state/same-value.ts";
import { Findings } from "../findings.ts";
import { nameOf, namespaceOf } from "../object.ts";
import type { InspectContext, WriteContext } from "../resource.ts";
import { checkOptions } from "./route-support.ts";

export const corsKey =
  /^(?:nginx\.)?ingress\.kubernetes\.io\/(enable-cors|cors-(?:allow-(?:origin|methods|headers|credentials)|expose-headers|max-age))$/;

const defaultMethods = "GET, PUT, POST, DELETE, PATCH, OPTIONS";
const defaultHeaders =
  "DNT,Keep-Alive,User-Agent,X-Requested-With,If-Modified-Since,Cache-Control,Content-Type,Range,Authorization";
const defaultMaxAgeSeconds = "1728000";

/** The spellings of Go's `ParseBool`. */
const isTrue = (value = "") => /^(?:1|t|true)$/i.test(value);
const isBoolean = (value: string) => isTrue(value) || /^(?:0|f|false)$/i.test(value);
const splitList = (value: string) => value.split(/[\s,]+/).filter(Boolean);

type Syntax = { readonly isValid: (value: string) => boolean; readonly remedy: string };

const names: Syntax = {
  isValid: (value) => /^[\w*,\s-]+$/.test(value),
  remedy: "write names, separated by commas",
};

const syntaxes: Readonly<Record<string, Syntax>> = {
  "cors-allow-origin": {
    isValid: (value) => splitList(value).every(isCorsOrigin),
    remedy:
      "write * or origins without a path, separated by commas, such as https://shop.example, https://*.shop.example:8443",
  },
  "cors-allow-methods": names,
  "cors-allow-headers": names,
  "cors-expose-headers": names,
  "cors-allow-credentials": { isValid: isBoolean, remedy: "write true or false" },
  "cors-max-age": { isValid: (value) => /^\d{1,10}$/.test(value), remedy: "write whole seconds" },
};

/** By name without the prefix. */
type Annotations = Readonly<Record<string, { readonly at: string; readonly value: string }>>;

export function enablesCors(ingress: IIngress): boolean {
  return isTrue(selectAnnotations(ingress)["enable-cors"]?.value);
}

/** Annotations that an earlier release has stored without effect never keep an update out. */
export function compileCors(
  ingress: IIngress,
  { findings, previous }: WriteContext<IIngress>,
): Cors | undefined {
  if (!enablesCors(ingress)) return undefined;
  const annotations = selectAnnotations(ingress);
  const isStored = previous !== undefined && sameValue(selectAnnotations(previous), annotations);
  if (!isStored) return translate(findings, annotations);
  const cors = translate(new Findings(), annotations);
  if (cors === undefined) alertOfMissingCors(findings, annotations);
  return cors;
}

/** An upgrade compiles no stored Ingress again, so its record may lack the option. */
export function inspectCors(ingress: IIngress, { findings, view }: InspectContext): void {
  if (!enablesCors(ingress)) return;
  const name = { kind: "Ingress", namespace: namespaceOf(ingress), name: nameOf(ingress) };
  const stored = findObject(view.state, name);
  if (!hasRecord(stored, "route")) return;
  const targets = stored.record.rules.flatMap((rule) => rule.targets);
  if (targets.length > 0 && !targets.some(({ options }) => options?.cors))
    alertOfMissingCors(findings, selectAnnotations(ingress));
}

function alertOfMissingCors(findings: Findings, annotations: Annotations): void {
  const faults = new Findings();
  translate(faults, annotations);
  for (const { field = "", message } of faults.errors) findings.alert(field, message);
  if (faults.errors.length === 0)
    findings.alert(
      annotations["enable-cors"]?.at ?? "",
      "was stored by a version of Skein without CORS. Change the Ingress in any way, such as by adding an annotation",
    );
}

function selectAnnotations({ metadata }: IIngress): Annotations {
  const selected: Record<string, Annotations[string]> = {};
  // In this order, the prefix with `nginx.` overrides the one without.
  for (const key of Object.keys(metadata?.annotations ?? {}).sort()) {
    const name = corsKey.exec(key)?.[1];
    const value = metadata?.annotations?.[key]?.trim();
    if (name && value) selected[name] = { at: `metadata.annotations[${key}]`, value };
  }
  return selected;
}

/** Returns undefined for an invalid value, where ingress-nginx may fall back to every origin. */
function translate(findings: Findings, annotations: Annotations): Cors | undefined {
  const errorCount = findings.errors.length;
  for (const [name, { at, value }] of Object.entries(annotations)) {
    const syntax = syntaxes[name];
    if (syntax && !syntax.isValid(value)) findings.invalid(at, value, syntax.remedy);
  }
  if (findings.errors.length > errorCount) return undefined;
  const read = (name: string) => annotations[`cors-${name}`]?.value;
  const origins = splitList(read("allow-origin") ?? "*");
  const exposedHeaders = formatNames(read("expose-headers") ?? "");
  const cors: Cors = {
    ...(!origins.includes("*") && { origins }),
    methods: withDefaults(read("allow-methods"), defaultMethods),
    headers: withDefaults(read("allow-headers"), defaultHeaders),
    ...(exposedHeaders && { exposedHeaders }),
    ...(isTrue(read("allow-credentials") ?? "true") && { allowsCredentials: true }),
    maxAgeMs: 1_000 * Number(read("max-age") ?? defaultMaxAgeSeconds),
  };
  return checkOptions(findings, "metadata.annotations", cors, { cors }) ? cors : undefined;
}

function formatNames(list: string): string {
  return splitList(list).join(", ");
}

/** To a browser, `*` covers neither `Authorization` nor any request with credentials. */
function withDefaults(list: string | undefined, defaults: string): string {
  if (list === undefined) return defaults;
  return list === "*" ? `*, ${defaults}` : formatNames(list);
}
