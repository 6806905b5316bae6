import type { NodeWarning } from "../../reasons/schemas.ts";
import { nodeWarning } from "../../reasons/warning.ts";
import type { ClusterState, Observations } from "../index.ts";

const defaultIssuer = "https://acme-v02.api.letsencrypt.org/directory";

type Facts = { readonly state: ClusterState; readonly observations: Observations };

/**
 * The issuer is the cluster's, whoever leads: one machine that names it is enough, and the agreed
 * one stays while any machine names it, or might, not having been heard from.
 */
export function chosenIssuer({ state, observations }: Facts): string {
  const agreed = state.https?.issuer ?? "off";
  const reports = [...state.nodes.keys()].map((node) => observations.reports.get(node));
  const isAllHeard = !reports.includes(undefined);
  if (!reports.some((report) => report?.httpsPort)) return isAllHeard ? "off" : agreed;
  const named = reports.flatMap((report) => report?.issuer ?? []);
  if (named.includes(agreed)) return agreed;
  return named[0] ?? (isAllHeard || agreed === "off" ? defaultIssuer : agreed);
}

export function issuerWarnings({ state, observations }: Facts): readonly NodeWarning[] {
  const named = [...state.nodes.values()].flatMap(({ id, name }) => {
    const issuer = observations.reports.get(id)?.issuer;
    return issuer === undefined ? [] : { name, issuer };
  });
  const chosen = chosenIssuer({ state, observations });
  const others = named.filter(({ issuer }) => issuer !== chosen).map(({ name }) => name);
  if (chosen === "off" || others.length === 0) return [];
  return [
    nodeWarning(
      "issuer_differs",
      `The cluster's issuer is ${chosen}, not that of ${others.join(", ")}`,
      { remedy: "Give all daemons the same --issuer." },
    ),
  ];
}
