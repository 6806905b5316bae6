// Collects the redacted API views and node logs that make up a debug bundle.

import type { BundleFile } from "../../../../api/contract/index.ts";
import type { RouteName, RouteResponse } from "../../../../api/contract/routes.ts";
import {
  createRedactor,
  maskSpecValues,
  maskValues,
  redactLogRecord,
} from "../../../../api/server/for-strangers.ts";
import type { AnyHandler, Handlers, RouteRequest } from "../../../../api/server/handler.ts";
import { redactResponse } from "../../../../api/server/rbac/redaction.ts";
import { type Abortable, messageOf } from "../../../../lib/index.ts";
import type { ClusterNode } from "../../../../model/state/index.ts";
import type { NodeContext } from "../../../../node/context.ts";
import type { MachineDesk } from "./machine-desk.ts";

const maxEvents = 5_000;
/** Limits how many nodes' logs are in memory at once. */
const machinesAtOnce = 8;

/** The handlers whose responses make up a bundle. */
export type BundleSources = Omit<Handlers, RouteName<"debug" | "openapi">>;

type Parts = Pick<NodeContext, "state"> & {
  readonly handlers: BundleSources;
  readonly desk: MachineDesk;
};

type Clean = ReturnType<typeof createRedactor>;

/**
 * Yields the redacted files of a bundle. A file that cannot be collected holds the error instead.
 */
export async function* bundleFiles(
  { handlers, desk, state }: Parts,
  request: RouteRequest<"debugBundle">,
): AsyncIterable<BundleFile> {
  const clean = createRedactor(state.get());
  for (const [name, ask] of Object.entries(viewsOf(handlers, request))) {
    yield await ask().then(
      (view) => jsonFile(`${name}.json`, clean(view)),
      (error: unknown) => missing(`${name}.json`, error, clean),
    );
  }
  const nodes = [...desk.nodes];
  while (nodes.length > 0) {
    const some = nodes.splice(0, machinesAtOnce);
    yield* (await Promise.all(some.map((node) => filesOf(node, { desk, clean }, request)))).flat();
  }
}

function viewsOf(
  handlers: BundleSources,
  asked: RouteRequest<"debugBundle">,
): Readonly<Record<string, () => Promise<unknown>>> {
  const audience = "external";
  const ask = async <Name extends keyof BundleSources>(name: Name, query = {}) => {
    const handler = handlers[name as keyof BundleSources] as AnyHandler;
    const request = { ...asked, params: {}, query, audience };
    return redactResponse(handler, await handler.handle(request), audience) as RouteResponse<Name>;
  };
  const allEvents = { object: "", reason: "", limit: maxEvents };
  return {
    status: () => ask("status"),
    attention: () => ask("listAttention"),
    nodes: () => ask("listNodes"),
    services: async () =>
      (await ask("listServices")).map((view) => ({
        ...view,
        spec: maskSpecValues(view.spec),
      })),
    tasks: () => ask("listTasks"),
    queue: () => ask("listIntents"),
    certificates: () => ask("listCertificates"),
    volumes: async () => {
      const view = await ask("listVolumes");
      const volumes = view.volumes.map((each) => ({
        ...each,
        options: maskValues(each.options),
        labels: maskValues(each.labels),
      }));
      return { ...view, volumes };
    },
    events: () => ask("listEvents", allEvents),
    doctor: () => ask("doctor"),
  };
}

async function filesOf(
  node: ClusterNode,
  { desk, clean }: { readonly desk: MachineDesk; readonly clean: Clean },
  wanted: Abortable,
): Promise<readonly BundleFile[]> {
  const folder = `machines/${node.name}`;
  const logFile = (name: string, lines: readonly string[]): BundleFile => {
    const text = lines.map((line) => `${cleanLine(line, clean)}\n`).join("");
    return { name: `${folder}/${name}`, text, isMissing: false };
  };
  try {
    const { about, daemonLog, proxyLog } = await desk.account(node, wanted);
    return [
      jsonFile(`${folder}/about.json`, clean(about)),
      logFile("daemon.log", daemonLog),
      logFile("proxy.log", proxyLog),
    ];
  } catch (error) {
    return [missing(folder, error, clean)];
  }
}

/** Redacts a JSON line field by field, because escaping would hide secrets from a text search. */
function cleanLine(line: string, clean: Clean): string {
  try {
    return JSON.stringify(clean(redactLogRecord(JSON.parse(line))));
  } catch {
    return String(clean(line));
  }
}

function jsonFile(name: string, document: unknown): BundleFile {
  return { name, text: `${JSON.stringify(document, undefined, 2)}\n`, isMissing: false };
}

function missing(name: string, error: unknown, clean: Clean): BundleFile {
  return { name, text: String(clean(messageOf(error))), isMissing: true };
}
