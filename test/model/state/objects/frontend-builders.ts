import type { ServiceSpec } from "../../../../src/model/spec/index.ts";
import type { SandboxSpec } from "../../../../src/model/spec/pods/sandbox-spec.ts";
import type { FrontendRecord } from "../../../../src/model/state/frontends/frontend-record.ts";
import type { ClusterState, Command } from "../../../../src/model/state/index.ts";
import { findObject } from "../../../../src/model/state/objects/stored-object.ts";
import { template } from "../../../builders.ts";
import { objectFields } from "./builders.ts";

/** `path` is `NAMESPACE/NAME`, or a name in `shop`. */
function changeOf(state: ClusterState, path: string) {
  const [name = "", namespace = "shop"] = path.split("/").reverse();
  const object = { kind: "Service", namespace, name };
  return { object, basedOn: findObject(state, object)?.version ?? 0, nowMs: state.index };
}

export const webPort = { name: "web", protocol: "tcp", port: 8, target: 80 } as const;

/** By default it forwards port 8 to port 80 of the pods whose label `app` is its name. */
export function putFrontend(
  state: ClusterState,
  path: string,
  more: Partial<FrontendRecord> = {},
): Command {
  const { object, ...change } = changeOf(state, path);
  return {
    kind: "put_object",
    ...change,
    object: objectFields(object),
    record: { type: "frontend", selector: { app: object.name }, ports: [webPort], ...more },
  };
}

export function deleteFrontend(state: ClusterState, path: string): Command {
  return { kind: "delete_object", ...changeOf(state, path) };
}

/** The template of pods named `APP-0`, `APP-1`, …, with the label `app`. */
export function podsOf(
  app: string,
  more: Partial<SandboxSpec> = {},
): Pick<ServiceSpec, "template"> {
  const sandbox: SandboxSpec = {
    source: "",
    labels: { app },
    annotations: {},
    naming: { kind: "ordinal", prefix: app, first: 0 },
    ports: [],
    ...more,
  };
  return { template: template({ sandbox, pod: { main: "main", others: [] } }) };
}
