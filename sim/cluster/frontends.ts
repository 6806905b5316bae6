// Users who put frontends before pods, and the invariants of their addresses, ports and routes.

import { listReservations } from "../../src/model/state/admission/port-owners.ts";
import { frontendKey, publishedByFrontends } from "../../src/model/state/frontends/frontend.ts";
import {
  type ClusterState,
  type Command,
  isServing,
  numberToIpv4,
  parseCidr,
  statusOf,
  templateOf,
} from "../../src/model/state/index.ts";
import { recordsOf } from "../../src/model/state/objects/stored-object.ts";
import { listEligibleTasks } from "../../src/proxy/discovery/index.ts";
import type { SimCluster } from "./cluster.ts";
import { deleteObject, type ObjectArea, pick, putObject, type UserView } from "./object-area.ts";
import { workloads } from "./pod-specs.ts";
import { namespace as ownNamespace } from "./services.ts";

export const frontendArea: ObjectArea = {
  draw: (view) => [drawChange(view), drawChange(view)],
  checkEntry: ({ before, after }) => [
    ...checkAddresses(before, after),
    ...checkPorts(after),
    ...checkReservation(before, after),
  ],
  checkConverged: checkRoutes,
};

const reservedPort = 88;

function isReserved(state: ClusterState, port: number | undefined): boolean {
  return listReservations(state).some(({ published }) => published === port);
}

/** Reserves a port that frontends ask for, or assigns it to their namespace. */
function drawOwner(view: UserView): Command {
  const owner = {
    kind: "port",
    name: `${reservedPort}/tcp`,
    namespace: pick(view, [null, ownNamespace]),
    isExplicit: true,
  } as const;
  return { kind: "set_owners", owners: [owner], restrictedNamespaces: [ownNamespace] };
}

function* checkReservation(before: ClusterState, after: ClusterState): Iterable<string> {
  const isPublished = (state: ClusterState) =>
    publishedByFrontends(state).some(({ port }) => port.published === reservedPort);
  if (isReserved(after, reservedPort) && isPublished(after) && !isPublished(before))
    yield `the reserved port ${reservedPort} is newly published`;
}

function drawChange(view: UserView): Command {
  if (view.random.next() < 0.15) return drawOwner(view);
  const name = { kind: "Service", name: pick(view, ["a", "b", "c"]) };
  if (view.random.next() < 0.25) return deleteObject(view, name);
  const port = {
    protocol: "tcp",
    port: pick(view, [reservedPort, 30_000]),
    target: pick(view, ["http", 81]),
    nodePort: pick(view, [undefined, 0, 30_000]),
    publication: pick(view, [undefined, "requested"]),
  } as const;
  const app = pick(view, workloads).name;
  // Only edited pods have a role.
  const selector = pick(view, [{ app }, { app, role: "primary" }, { role: "primary" }]);
  return putObject(view, name, { record: { type: "frontend", selector, ports: [port] } });
}

function* checkAddresses(before: ClusterState, after: ClusterState): Iterable<string> {
  if (after.addresses === undefined) return;
  const { first } = parseCidr(after.addresses.range);
  const offsets = after.addresses.services
    .values()
    .flatMap(({ own, places }) => [own, ...Object.values(places)]);
  const taken = new Set(offsets.map((offset) => numberToIpv4(first + offset)));
  for (const [key, { record }] of recordsOf(after, "frontend")) {
    const { address = "" } = record;
    const previous = recordsOf(before, "frontend").get(key)?.record.address ?? address;
    if (address === "" || taken.has(address)) yield `${key} has no address of its own`;
    if (address !== previous) yield `${key} moves from ${previous} to ${address}`;
    taken.add(address);
  }
}

function* checkPorts(state: ClusterState): Iterable<string> {
  const taken = new Set<number | undefined>();
  for (const { key, frontend, port } of publishedByFrontends(state)) {
    if (taken.has(port.published)) yield `${key} shares the port ${port.published}`;
    const owner = state.owners?.get(`port ${port.published}/tcp`)?.namespace;
    if (owner !== frontend.namespace && !isReserved(state, port.published))
      yield `the namespace of ${key} does not own the port ${port.published}`;
    taken.add(port.published);
  }
  for (const [key, { record }] of recordsOf(state, "frontend")) {
    if (
      record.ports.some(
        ({ port, publication }) => publication && !taken.has(port) && !isReserved(state, port),
      )
    )
      yield `${key} waits for a free port`;
  }
}

/** Every proxy leads each frontend to exactly the ready pods with its labels. */
function* checkRoutes({ awake, committed: state }: SimCluster): Iterable<string> {
  const formatIds = (tasks: readonly { id: string }[]) =>
    tasks
      .map(({ id }) => id)
      .sort()
      .join();
  for (const { id, daemon, proxy } of awake) {
    const ready = [...state.tasks.values()].filter((task) => {
      const status = daemon && statusOf(daemon.observations.get(), task);
      return task.desired === "running" && status !== undefined && isServing(status);
    });
    for (const { namespace, name, record } of recordsOf(state, "frontend").values()) {
      const expected = formatIds(
        ready.filter((task) => {
          const labels = { ...templateOf(state, task)?.sandbox?.labels, ...task.labelOverlay };
          return Object.entries(record.selector).every(([key, value]) => labels[key] === value);
        }),
      );
      const entry = proxy.table.services.get(frontendKey(namespace, name));
      const actual = entry && formatIds(listEligibleTasks(entry));
      if (actual !== expected)
        yield `${id} routes the frontend ${name} to [${actual}], not [${expected}]`;
    }
  }
}
