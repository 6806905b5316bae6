import type { NodeWarning } from "../../reasons/schemas.ts";
import { nodeWarning } from "../../reasons/warning.ts";
import { clusterSettingsOf } from "../automation/settings-drift.ts";
import type { ClusterState, Observations } from "../index.ts";

const defaultIssuer = "https://acme-v02.api.letsencrypt.org/directory";

type Inputs = { readonly state: ClusterState; readonly observations: Observations };

/**
 * Chooses the cluster's certificate issuer, independently of which node leads. One node configuring
 * it is enough, and takes precedence over the cluster's setting. The committed issuer stays while
 * any node names it. It also does not give way to the default while a node has not reported yet.
 */
export function chooseIssuer({ state, observations }: Inputs): string {
  const committed = state.https?.issuer ?? "off";
  const reports = [...state.nodes.keys()].map((node) => observations.reports.get(node));
  const haveAllReported = !reports.includes(undefined);
  if (!reports.some((report) => report?.httpsPort)) return haveAllReported ? "off" : committed;
  const configured = reports.flatMap((report) => report?.issuer ?? []);
  if (configured.includes(committed)) return committed;
  const named = configured[0] ?? clusterSettingsOf(state).issuer;
  return named ?? (haveAllReported || committed === "off" ? defaultIssuer : committed);
}

export function issuerWarnings({ state, observations }: Inputs): readonly NodeWarning[] {
  const configured = [...state.nodes.values()].flatMap(({ id, name }) => {
    const issuer = observations.reports.get(id)?.issuer;
    return issuer === undefined ? [] : { name, issuer };
  });
  const chosen = chooseIssuer({ state, observations });
  const others = configured.filter(({ issuer }) => issuer !== chosen).map(({ name }) => name);
  if (chosen === "off" || others.length === 0) return [];
  return [
    nodeWarning(
      "issuer_differs",
      `The cluster's issuer is ${chosen}, but a different one is configured on ${others.join(", ")}`,
      { remedy: "Remove --issuer from those daemons, or give them the same one." },
    ),
  ];
}
