import type { NodeWarning } from "../../reasons/schemas.ts";
import { nodeWarning } from "../../reasons/warning.ts";
import type { ClusterState, Observations } from "../index.ts";

const defaultIssuer = "https://acme-v02.api.letsencrypt.org/directory";

type Facts = { readonly state: ClusterState; readonly observations: Observations };

/**
 * Chooses the cluster's certificate issuer, independently of which node leads. One node configuring
 * it is enough. The committed issuer stays while any node names it, or might because it has not
 * reported yet.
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
      `The cluster's issuer is ${chosen}, but a different one is configured on ${others.join(", ")}`,
      { remedy: "Start all daemons with the same --issuer." },
    ),
  ];
}
