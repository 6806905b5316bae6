import type { IngressRule, Position } from "../../../model/spec/service-spec.ts";
import type { Section } from "../../load/section.ts";
import type { DeclaredFiles } from "../storage/compile-files.ts";
import { declaredName } from "../storage/compile-value-uses.ts";

type Https = IngressRule["https"];

/** What an entry of `x-ingress` says of HTTPS. Secrets still go by their keys. */
export function readHttps(entry: Section): Https {
  const mode = entry.choice("tls", ["auto", "local", "off"]);
  const redirects = entry.boolean("https_redirect");
  const [certificate, key] = [entry.text("certificate"), entry.text("key")];
  const refuse = (at: string, what: string, hint: string) =>
    entry.diagnostics.problem(entry.positionOf(at), what, hint);
  const isChosen = mode === "local" || mode === "off";
  if (key !== undefined && !entry.has("certificate")) {
    refuse("key", "there is a `key` and no `certificate`", "name the secret with the chain too");
  }
  if (certificate !== undefined && isChosen) {
    refuse("tls", `\`tls: ${mode}\` does not go with a \`certificate\``, "leave one of them out");
  }
  if (redirects && mode === "off") {
    refuse("tls", "`tls: off` does not go with `https_redirect`", "leave one of them out");
  }
  const https = {
    ...(isChosen && { mode }),
    ...(redirects !== undefined && { redirects }),
    ...(certificate !== undefined && { certificate }),
    ...(key !== undefined && { key }),
  };
  return Object.keys(https).length === 0 ? undefined : https;
}

/** The rule with its secrets as the cluster calls them. */
export function withSecretNames(
  { rule, position }: { readonly rule: IngressRule; readonly position: Position },
  context: Pick<Section, "diagnostics"> & { readonly declaredFiles: DeclaredFiles | undefined },
): IngressRule {
  const { declaredFiles, diagnostics } = context;
  if (rule.https?.certificate === undefined || declaredFiles === undefined) return rule;
  const among = { kind: "secret", declared: declaredFiles.secrets, diagnostics } as const;
  const named = (text: string) => declaredName({ text, position }, among) ?? text;
  const { certificate, key } = rule.https;
  const secrets = { certificate: named(certificate), ...(key && { key: named(key) }) };
  return { ...rule, https: { ...rule.https, ...secrets } };
}
