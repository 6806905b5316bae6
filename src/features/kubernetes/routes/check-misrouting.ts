// Finds the annotations of an Ingress that the proxy lacks, and without which clients or the
// application would get another result. A new one is refused, and a stored one is an alert.

import type { IIngress } from "kubernetes-models/networking.k8s.io/v1/Ingress";
import type { WriteContext } from "../resource.ts";
import { corsKey, enablesCors } from "./cors-annotations.ts";
import { classAnnotation } from "./read-classes.ts";

type Annotation = { readonly key: string; readonly value: string };

type Unsupported = {
  /** The names among ingress-nginx's annotations. It ignores any other name with its prefix. */
  readonly nginx?: RegExp;
  /** The keys of other controllers. */
  readonly others?: RegExp;
  /** Whether this Ingress would be served differently with the annotation. Defaults to true. */
  readonly matters?: (ingress: IIngress, annotation: Annotation) => boolean;
  /** Continues "Skein's proxy would", and ends with the remedy. */
  readonly detail: string;
};

const nginxPrefix = "nginx.ingress.kubernetes.io/";
/** Traefik 1, HAProxy Ingress and early releases of ingress-nginx read it. */
const sharedPrefix = "ingress.kubernetes.io/";
const controllerKey =
  /^traefik\.frontend\.|^[^/]*(?:ingress|nginx|traefik|haproxy|konghq|contour|apisix|higress)[^/]*\//;
const disabled = /^(?:|false|off|none|0)$/i;

const unchangedPath = `forward the path unchanged, to another part of the application. Use ${nginxPrefix}rewrite-target instead`;
const noRedirect = `not redirect. Use ${nginxPrefix}permanent-redirect, temporal-redirect or app-root instead`;
const noHttpsRedirect = `not redirect. List the host in spec.tls, or use ${nginxPrefix}force-ssl-redirect instead`;
const elsewhere = "Remove it, and do that in the application or in a proxy pod";

/** The first row that names an annotation decides. */
const unsupported: readonly Unsupported[] = [
  {
    others: /^alb\.[^/]+\/actions\./,
    matters: (ingress, { key }) => listAlbPorts(ingress, key).includes("use-annotation"),
    detail: `look for a Service with the action's name. Name a real Service, use ${nginxPrefix}permanent-redirect or ssl-redirect, or use an HTTPRoute with weights`,
  },
  {
    others: /^alb\.[^/]+\/conditions\./,
    matters: (ingress, { key }) => listAlbPorts(ingress, key).length > 0,
    detail: `choose the backend by the rule's host and path alone. Write a rule for each host and path, and limit clients with ${nginxPrefix}allowlist-source-range`,
  },
  {
    others: /^alb\.[^/]+\/transforms\./,
    matters: (ingress, { key }) => listAlbPorts(ingress, key).length > 0,
    detail: `forward the host and path unchanged. Use ${nginxPrefix}rewrite-target or upstream-vhost instead`,
  },
  {
    others: /\/rewrite-rule-set/,
    detail: `apply no rule set. Use ${nginxPrefix}rewrite-target, or the filters of an HTTPRoute`,
  },
  {
    // The translated `rewrite-target` of the shared prefix is left out.
    others:
      /^(?!ingress\.kubernetes\.io\/rewrite-target$).*\/.*(?:rewrite(?!-log)|path-prefix|request-modifier)|^konghq\.com\/path$/,
    matters: (ingress, { value }) => !rewrites(ingress) && (hasPrefix(ingress) || value !== "/"),
    detail: unchangedPath,
  },
  {
    others: /\/(?:strip-path|rule-type)$|^traefik\.frontend\.rule\.type$/,
    matters: (ingress, { value }) =>
      !rewrites(ingress) &&
      (/^ReplacePath/.test(value) || (/^true$|Strip$/.test(value) && hasPrefix(ingress))),
    detail: unchangedPath,
  },
  {
    nginx: /^upstream-hash-by$/,
    others: /\/upstream-hash-by$/,
    detail: `spread the requests of one key over all pods. Remove it, and run one replica or set ${nginxPrefix}affinity: cookie`,
  },
  {
    others: /^(?!ingress\.kubernetes\.io\/enable-cors$).*\/(?:enable-cors|cors-enable)$/,
    matters: (ingress) => !enablesCors(ingress),
    detail: `send no CORS headers, so browsers would block the responses. Use ${nginxPrefix}enable-cors and its cors-* settings instead`,
  },
  {
    nginx: /^server-alias$/,
    others: /\/(?:server-alias(?:-regex)?|host-aliases)$/,
    matters: (ingress, { value }) =>
      value.split(/[\s,]+/).some((alias) => alias !== "" && !listHosts(ingress).includes(alias)),
    detail: "not serve these host names. Repeat the rules for each, in every Ingress of the host",
  },
  {
    nginx: /^from-to-www-redirect$/,
    others: /www-redirect$/,
    matters: lacksWwwCounterpart,
    detail: `not serve the other host name. Remove it, and give that name an Ingress with ${nginxPrefix}permanent-redirect: https://HOST$request_uri`,
  },
  {
    others:
      /^(?!ingress\.kubernetes\.io\/).*\/(?:(?:force-)?ssl-redirect|redirect-to-https|http-to-https)$/,
    matters: (ingress) => !forcesTls(ingress),
    detail: noHttpsRedirect,
  },
  {
    others: /^konghq\.com\/protocols$/,
    matters: (ingress, { value }) => !/\b(?:http|grpc|ws)\b/.test(value) && !forcesTls(ingress),
    detail: noHttpsRedirect,
  },
  {
    others: /^(?:traefik\.)?ingress\.kubernetes\.io\/redirect-entry-point$/,
    matters: (ingress, { value }) => !(/^(?:https|websecure)$/.test(value) && forcesTls(ingress)),
    detail: noHttpsRedirect,
  },
  {
    // `redirect-permanent` only sets the status of another redirect.
    others: /^(?:traefik\.)?ingress\.kubernetes\.io\/redirect-(?:regex|replacement)$/,
    detail: noRedirect,
  },
  {
    others:
      /^(?!ingress\.kubernetes\.io\/).*\/(?:(?:request|http|permanent|temporal)-redirect|redirect-to|app-root)$/,
    detail: noRedirect,
  },
  {
    nginx: /^(?:permanent|temporal)-redirect-code$/,
    // The proxy's own status keeps the method, as 307 and 308 do.
    matters: (_ingress, { key, value }) =>
      !(key.includes("permanent") ? /^30[18]$/ : /^30[27]$/).test(value),
    detail:
      "use another status. Remove it, and choose between permanent-redirect and temporal-redirect",
  },
  {
    others:
      /\/(?:(?:http-(?:allow|block)-)?methods|headers\..+|(?:\w+-)?match-(?:method|header|query|pseudo).*|route-acl|canary)$/,
    detail:
      "choose the backend by host and path alone. Remove it, and give these requests their own host or path, or check them in the application",
  },
  {
    others: /\/(?:router\.pathmatcher|path-type|path-regex)$/,
    matters: (_ingress, { value }) => !/^(?:PathPrefix|prefix|begin)$/.test(value),
    detail: "match the paths by their pathType. Remove it, and use Exact or Prefix",
  },
  {
    others:
      /^(?!ingress\.kubernetes\.io\/backend-protocol$).*\/(?:backend-protocol|upstream-scheme|ssl-services|server-ssl|secure-backends)$/,
    matters: (_ingress, { value }) => !/^(?:http|h1|h2|grpc)$/i.test(value),
    detail: "send plain HTTP to the pods. Remove it, and use their plain port",
  },
  {
    // A misspelt `cors-allow-origin` would allow every origin.
    nginx: /^cors-(?!enable$)/,
    matters: (ingress, { key }) => enablesCors(ingress) && !corsKey.test(key),
    detail: "use the CORS defaults, since it knows no such annotation. Correct its name",
  },
  {
    nginx: /^custom-headers$/,
    others: /\/.*(?:set-headers?|custom-(?:request-|response-)?headers)$/,
    detail: "not set these headers. Remove it, and use the header filters of an HTTPRoute",
  },
  {
    nginx: /^(?:custom-http-errors|default-backend)$/,
    others: /\/(?:custom-http-errors|default-backend(?:-redirect)?|error-pages)$/,
    detail: `not replace error responses. ${elsewhere}. For paths without a rule, use spec.defaultBackend`,
  },
  {
    nginx: /^mirror-target$/,
    others: /\/mirror-target(?:-service)?$/,
    detail: `send no copy of a request. ${elsewhere}`,
  },
  {
    nginx: /^proxy-cookie-(?:domain|path)$/,
    others: /\/proxy-cookie-/,
    // The value is `FROM TO`.
    matters: (_ingress, { value }) => !/^(\S+)\s+\1$/.test(value),
    detail: `not rewrite cookies. ${elsewhere}`,
  },
  {
    nginx: /^proxy-redirect-to$/,
    others: /\/proxy-redirect-to$/,
    matters({ metadata }, { key, value }) {
      const from = metadata?.annotations?.[key.replace(/to$/, "from")]?.trim() ?? "";
      return !disabled.test(from) && from !== "default" && from !== value;
    },
    detail: `not rewrite the application's redirects. ${elsewhere}`,
  },
  {
    nginx: /^limit-connections$/,
    others: /\/limit-connections$/,
    detail: `not limit a client's connections. Remove it, and limit its requests with ${nginxPrefix}limit-rps`,
  },
];

/** A stored annotation stays, with its alert: earlier releases accepted it. */
export function checkMisrouting(
  ingress: IIngress,
  { findings, previous }: Pick<WriteContext<IIngress>, "findings" | "previous">,
): void {
  for (const [key, detail] of findMisrouting(ingress))
    if (previous?.metadata?.annotations?.[key] !== ingress.metadata?.annotations?.[key])
      findings.forbidden(`metadata.annotations[${key}]`, detail);
}

/** Returns the consequence and the remedy, by annotation. */
export function findMisrouting(ingress: IIngress): ReadonlyMap<string, string> {
  const details = new Map<string, string>();
  for (const [key, text] of Object.entries(ingress.metadata?.annotations ?? {})) {
    const value = text.trim();
    if (disabled.test(value) || !controllerKey.test(key) || !isReadByClass(ingress, key)) continue;
    const row = unsupported.find(({ nginx, others }) =>
      key.startsWith(nginxPrefix) ? nginx?.test(key.slice(nginxPrefix.length)) : others?.test(key),
    );
    if (row === undefined || row.matters?.(ingress, { key, value }) === false) continue;
    details.set(key, `Skein's proxy would ${row.detail}`);
  }
  return details;
}

const controllerName =
  /nginx|traefik|haproxy|kong|apisix|higress|contour|istio|cilium|caddy|\b(?:alb|gce)\b|appgw|application-gateway/g;

/** The prefixes that a controller reads, besides those that contain its name. */
const furtherPrefixes: Readonly<Record<string, string>> = {
  traefik: sharedPrefix,
  haproxy: sharedPrefix,
  higress: nginxPrefix,
  "application-gateway": "appgw.",
};

/** Charts set the annotations of several controllers, each of which ignores the others'. */
function isReadByClass({ metadata, spec }: IIngress, key: string): boolean {
  const name = spec?.ingressClassName ?? metadata?.annotations?.[classAnnotation] ?? "";
  const [prefix = ""] = key.split("/");
  const controllers = name.match(controllerName);
  if (controllers === null) return true;
  return controllers.some((controller) => {
    const further = furtherPrefixes[controller];
    return prefix.includes(controller) || (further !== undefined && key.startsWith(further));
  });
}

function readNginx({ metadata }: IIngress, name: string): string | undefined {
  return (
    metadata?.annotations?.[nginxPrefix + name] ?? metadata?.annotations?.[sharedPrefix + name]
  );
}

function rewrites(ingress: IIngress): boolean {
  return readNginx(ingress, "rewrite-target") !== undefined;
}

function forcesTls(ingress: IIngress): boolean {
  if (readNginx(ingress, "force-ssl-redirect") === "true") return true;
  return Boolean(ingress.spec?.tls?.length) && readNginx(ingress, "ssl-redirect") !== "false";
}

function listPaths({ spec }: IIngress) {
  return (spec?.rules ?? []).flatMap(({ http }) => http?.paths ?? []);
}

function hasPrefix(ingress: IIngress): boolean {
  return listPaths(ingress).some(({ path = "/" }) => path !== "/");
}

function listHosts({ spec }: IIngress): readonly string[] {
  return (spec?.rules ?? []).map(({ host = "" }) => host).filter(Boolean);
}

/** ingress-nginx redirects only a host name that has no rule. */
function lacksWwwCounterpart(ingress: IIngress): boolean {
  const hosts = new Set(listHosts(ingress));
  return hosts
    .values()
    .some((host) => !hosts.has(host.startsWith("www.") ? host.slice(4) : `www.${host}`));
}

/** A key such as `…/actions.NAME` applies to the backends of that name. Returns their port names. */
function listAlbPorts(ingress: IIngress, key: string): readonly (string | undefined)[] {
  const name = key.replace(/^[^/]+\/\w+\./, "");
  return [ingress.spec?.defaultBackend, ...listPaths(ingress).map(({ backend }) => backend)]
    .filter((backend) => backend?.service?.name === name)
    .map((backend) => backend?.service?.port?.name);
}
