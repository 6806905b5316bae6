import type { RouteName } from "../../../../src/api/contract/routes.ts";
import type { AnyHandler, CallerContext } from "../../../../src/api/server/handler.ts";
import { type DiscoverOwners, Guard } from "../../../../src/api/server/rbac/guard.ts";
import type { ClusterFacts } from "../../../../src/api/views/service-views.ts";
import { codeOf, messageOf, nodeId } from "../../../../src/lib/index.ts";
import type { MountSpec, PortSpec, ServiceSpec } from "../../../../src/model/spec/index.ts";
import { ownersOf } from "../../../../src/model/state/admission/owners.ts";
import { applyAuthorized } from "../../../../src/model/state/fsm/apply.ts";
import { decodeState, encodeState } from "../../../../src/model/state/fsm/snapshot.ts";
import {
  type ClusterState,
  type Command,
  type Grant,
  maxClusterVersion,
  noObservations,
  preview,
} from "../../../../src/model/state/index.ts";
import { clusterAtVersion } from "../../../builders.ts";
import { reportEntry } from "../../../model/state/reports.ts";
import { declaredHandlers } from "../../handlers.ts";

export const handlers = await declaredHandlers();

export const put = (...specs: ServiceSpec[]): Command => ({
  kind: "put_services",
  specs,
  nowMs: 1,
});
export const down = (namespace: string): Command => ({ kind: "remove_namespace", namespace });
export const volume = (source: string): MountSpec => ({
  kind: "volume",
  source,
  target: "/data",
  readOnly: false,
});
export const port = (fields: Partial<PortSpec>): PortSpec => ({
  target: 80,
  protocol: "tcp",
  mode: "ingress",
  appProtocol: "auto",
  ...fields,
});
export const putSecret = (name: string): Command => ({
  kind: "put_value",
  value: { kind: "secret", name },
  version: 1,
  body: { kind: "sealed", key: "", box: "" },
  nowMs: 1,
});

/** A cluster with a deploy token for `shop`, by default. A verdict is empty if the token is admitted. */
export class AdmissionFixture {
  state: ClusterState;
  discover: DiscoverOwners | undefined;
  readonly observations = { ...noObservations, reports: new Map([reportEntry("n1")]) };

  readonly #grant: Grant;

  constructor(namespaces: readonly string[] = ["shop"], clusterVersion = maxClusterVersion) {
    this.state = clusterAtVersion(clusterVersion, "n1");
    this.#grant = { role: "deploy", namespaces };
    const token = { ...this.#grant, id: "ci", secretHash: "", expiresAtMs: 9, createdAtMs: 0 };
    this.admin({ kind: "put_token", token });
  }

  /** Applies commands, then restarts from a snapshot. */
  admin(...commands: Command[]): this {
    for (const command of commands) {
      const { state, outcome } = preview(this.state, command);
      if (outcome.kind === "rejected") throw new Error(outcome.message);
      this.state = decodeState(encodeState(state)).state;
    }
    return this;
  }

  /** The verdict of the state machine. */
  commit(command: Command): string {
    const { state, outcome } = applyAuthorized(
      { tokenId: "ci", nowMs: 1 },
      this.state,
      this.state.index + 1,
      command,
    );
    this.state = state;
    return outcome.kind === "accepted" ? "" : `${outcome.code}: ${outcome.message}`;
  }

  /** The verdict of the API, before the route's handler runs. */
  async request(route: RouteName, request: object): Promise<string> {
    const facts = { self: nodeId("n1"), state: this.state, observations: this.observations };
    const guard = new Guard(this.#grant, () => facts as unknown as ClusterFacts, this.discover);
    const permission = { ...(handlers[route] as AnyHandler).permission, filter: () => ({}) };
    return await guard
      .call({ permission, handle: async () => ({}) }, request as CallerContext)
      .then(
        () => "",
        (error: unknown) => `${codeOf(error)}: ${messageOf(error)}`,
      );
  }

  ownerOf(key: string): string | null | undefined {
    return ownersOf(this.state).get(key)?.namespace;
  }
}
