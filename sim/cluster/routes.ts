// Users who route host names to frontends and limit pods by network policy, and the invariants of
// both.

import { findAutomation } from "../../src/model/state/automation/records.ts";
import type { ClassUse } from "../../src/model/state/automation/route-class.ts";
import { frontendKey } from "../../src/model/state/frontends/frontend.ts";
import {
  type ClusterState,
  type Command,
  sameValue,
  templateOf,
} from "../../src/model/state/index.ts";
import { recordsOf } from "../../src/model/state/objects/stored-object.ts";
import { byAge } from "../../src/model/state/routes/active-rules.ts";
import type { IndexedTable } from "../../src/proxy/table/indexed-table.ts";
import { deleteObject, type ObjectArea, pick, putObject, type UserView } from "./object-area.ts";
import { selectApp, workloads } from "./pod-specs.ts";

const hosts = ["one.test", "two.test"];
const routeClass = { kind: "routeClass", name: "internal" } as const;

export const routeArea: ObjectArea = {
  draw: (view) => [drawRoute(view), drawPolicy(view), drawClass(view)],
  *checkEntry({ after }) {
    for (const [key, { namespace, record }] of recordsOf(after, "route")) {
      for (const { host } of record.rules)
        if (after.owners?.get(`host ${host}`)?.namespace !== namespace)
          yield `the namespace of ${key} does not own ${host}`;
    }
  },
  checkConverged: ({ awake, committed }) =>
    awake.flatMap(({ id, proxy: { table } }) =>
      [...checkRoutes(committed, table), ...checkPolicies(committed, table)].map(
        (text) => `${id} ${text}`,
      ),
    ),
};

function drawRoute(view: UserView): Command {
  const name = { kind: "Ingress", name: pick(view, ["x", "y", "z"]) };
  if (view.random.next() < 0.25) return deleteObject(view, name);
  const targets = [{ backend: { name: pick(view, ["a", "b", "c"]), port: 88 } }];
  const classes = name.name === "x" ? [{ name: routeClass.name, isRestricted: true as const }] : [];
  return putObject(view, name, {
    record: { type: "route", classes, rules: [{ host: pick(view, hosts), path: "/", targets }] },
  });
}

/** Decides on the class, removes it, or assigns it to a route as an inspection does. */
function drawClass(view: UserView): Command {
  const object = [...recordsOf(view.state, "route").values()].sort(byAge)[0];
  const action = pick(view, ["set", "remove", "assign"]);
  if (action === "remove") return { kind: "remove_automation", record: routeClass };
  if (action === "set" || object === undefined) {
    const range = pick(view, [undefined, "10.0.0.0/8", "192.0.2.0/24"]);
    const spec = range ? { allow: [range] } : {};
    return { kind: "put_automation", record: { ...routeClass, spec } };
  }
  const { kind, namespace, name, version: basedOn } = object;
  const inspection = {
    object: { kind, namespace, name },
    basedOn,
    problems: ["spec.tls"],
    classes: [routeClass.name],
  };
  return { kind: "record_inspections", inspections: [inspection] };
}

function expectClients(state: ClusterState, use: ClassUse | undefined) {
  const decision = use && findAutomation(state, "routeClass", use.name);
  if (decision !== undefined) return decision.spec.allow;
  return use?.isRestricted ? [] : undefined;
}

/** A policy is named after the application that it limits, and never admits the proxy. */
function drawPolicy(view: UserView): Command {
  const name = { kind: "NetworkPolicy", name: pick(view, workloads).name };
  if (view.random.next() < 0.5) return deleteObject(view, name);
  const ingress = [{ peers: [{ namespaces: [], pods: selectApp(pick(view, workloads).name) }] }];
  return putObject(view, name, {
    record: { type: "policy", selector: selectApp(name.name), ingress },
  });
}

/** Each host leads to the frontend of its oldest route, and admits the clients of that route's class. */
function* checkRoutes(state: ClusterState, table: IndexedTable): Iterable<string> {
  const routes = [...recordsOf(state, "route").values()].sort(byAge);
  for (const host of hosts) {
    const route = routes.find(({ record }) => record.rules[0]?.host === host);
    const expected =
      route && frontendKey(route.namespace, route.record.rules[0]?.targets[0]?.backend?.name ?? "");
    const actual = table.hostRoutes
      .get(`${host}/`)
      ?.map(({ backend }) => backend.service)
      .join();
    if (actual !== expected) yield `routes ${host} to ${actual}, not ${expected}`;
    const admitted = table.hostRoutes.get(`${host}/`)?.[0]?.options?.allow;
    if (!sameValue(admitted, expectClients(state, route?.record.classes?.[0])))
      yield `admits the wrong clients to ${host}: ${admitted ?? "everyone"}`;
  }
}

/** Exactly the selected pods are limited, and no route or published port leads to one. */
function* checkPolicies(state: ClusterState, table: IndexedTable): Iterable<string> {
  const limited = new Set(
    recordsOf(state, "policy")
      .values()
      .map(({ name }) => name),
  );
  const exposed = [...table.ports.values(), ...table.hostRoutes.values()]
    .flat()
    .flatMap(({ backend }) => backend.endpoints);
  for (const task of state.tasks.values()) {
    const app = templateOf(state, task)?.sandbox?.labels["app"];
    const entry = table.services.get(task.service)?.tasks.find(({ id }) => id === task.id);
    if (app === undefined || entry === undefined) continue;
    if (limited.has(app) !== (entry.policy?.ingress !== undefined))
      yield `has outdated rules for ${task.id}`;
    if (limited.size > 0 && entry.policy?.labels?.["app"] !== app)
      yield `lacks the label of ${task.id}`;
    if (limited.has(app) && exposed.some(({ taskId }) => taskId === task.id))
      yield `exposes ${task.id}`;
  }
}
