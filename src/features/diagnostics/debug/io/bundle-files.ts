// Collects the redacted API views and node logs that make up a debug bundle.

import type { BundleFile } from "../../../../api/contract/index.ts";
import type { RouteName, RouteResponse } from "../../../../api/contract/routes.ts";
import {
  createRedactor,
  maskSpecValues,
  maskValues,
  redactLogRecord,
} from "../../../../api/server/bundle-redaction.ts";
import type { AnyHandler, Handlers, RouteRequest } from "../../../../api/server/handler.ts";
import { redactResponse } from "../../../../api/server/rbac/redaction.ts";
import { type Abortable, messageOf } from "../../../../lib/index.ts";
import type { ClusterNode } from "../../../../model/state/index.ts";
import type { NodeContext } from "../../../../node/context.ts";
import type { DebugService } from "./debug-service.ts";

const maxEvents = 5_000;
/** Limits how many nodes' logs are in memory at once. */
const nodeBatchSize = 8;

/** The handlers whose responses make up a bundle. */
export type BundleSources = Omit<Handlers, RouteName<"debug" | "openapi">>;

type Deps = Pick<NodeContext, "state"> & {
  readonly handlers: BundleSources;
  readonly debugService: DebugService;
};

type Redactor = ReturnType<typeof createRedactor>;

/**
 * Yields the redacted files of a bundle. A file that cannot be collected holds the error instead.
 */
export async function* collectBundleFiles(
  { handlers, debugService, state }: Deps,
  request: RouteRequest<"debugBundle">,
): AsyncIterable<BundleFile> {
  const redact = createRedactor(state.get());
  for (const [name, load] of Object.entries(createViewLoaders(handlers, request))) {
    yield await load().then(
      (view) => jsonFile(`${name}.json`, redact(view)),
      (error: unknown) => missingFile(`${name}.json`, error, redact),
    );
  }
  const nodes = [...debugService.nodes];
  while (nodes.length > 0) {
    const batch = nodes.splice(0, nodeBatchSize);
    yield* (
      await Promise.all(
        batch.map((node) => collectNodeFiles(node, { debugService, redact }, request)),
      )
    ).flat();
  }
}

function createViewLoaders(
  handlers: BundleSources,
  bundleRequest: RouteRequest<"debugBundle">,
): Readonly<Record<string, () => Promise<unknown>>> {
  const audience = "external";
  const load = async <Name extends keyof BundleSources>(name: Name, query = {}) => {
    const handler = handlers[name as keyof BundleSources] as AnyHandler;
    const request = { ...bundleRequest, params: {}, query, audience };
    return redactResponse(handler, await handler.handle(request), audience) as RouteResponse<Name>;
  };
  const allEvents = { object: "", reason: "", limit: maxEvents };
  return {
    status: () => load("status"),
    attention: () => load("listAttention"),
    nodes: () => load("listNodes"),
    services: async () =>
      (await load("listServices")).map((view) => ({
        ...view,
        spec: maskSpecValues(view.spec),
      })),
    tasks: () => load("listTasks"),
    queue: () => load("listIntents"),
    certificates: () => load("listCertificates"),
    volumes: async () => {
      const view = await load("listVolumes");
      const volumes = view.volumes.map((each) => ({
        ...each,
        options: maskValues(each.options),
        labels: maskValues(each.labels),
      }));
      return { ...view, volumes };
    },
    events: () => load("listEvents", allEvents),
    doctor: () => load("doctor"),
  };
}

async function collectNodeFiles(
  node: ClusterNode,
  { debugService, redact }: { readonly debugService: DebugService; readonly redact: Redactor },
  options: Abortable,
): Promise<readonly BundleFile[]> {
  const folder = `machines/${node.name}`;
  const logFile = (name: string, lines: readonly string[]): BundleFile => {
    const text = lines.map((line) => `${redactLine(line, redact)}\n`).join("");
    return { name: `${folder}/${name}`, text, isMissing: false };
  };
  try {
    const { about, daemonLog, proxyLog } = await debugService.fetchInfo(node, options);
    return [
      jsonFile(`${folder}/about.json`, redact(about)),
      logFile("daemon.log", daemonLog),
      logFile("proxy.log", proxyLog),
    ];
  } catch (error) {
    return [missingFile(folder, error, redact)];
  }
}

/** Redacts a JSON line field by field, because escaping would hide secrets from a text search. */
function redactLine(line: string, redact: Redactor): string {
  try {
    return JSON.stringify(redact(redactLogRecord(JSON.parse(line))));
  } catch {
    return String(redact(line));
  }
}

function jsonFile(name: string, document: unknown): BundleFile {
  return { name, text: `${JSON.stringify(document, undefined, 2)}\n`, isMissing: false };
}

function missingFile(name: string, error: unknown, redact: Redactor): BundleFile {
  return { name, text: String(redact(messageOf(error))), isMissing: true };
}
