// Resolves the arguments of `skein logs` to log requests, and merges their streams.

import { once } from "node:events";
import { PassThrough } from "node:stream";
import type { ServiceView } from "../../../api/contract/index.ts";
import type { RouteInput } from "../../../api/contract/routes.ts";
import { resolveTaskSelector } from "../../session/find-task.ts";
import type { Session } from "../../session/session.ts";
import { sidecarNamesOf } from "../../session/sidecars.ts";

export type LogQuery = Omit<RouteInput<"logs">["query"], "object">;

/** One log request. The daemon reads one container per task. */
type Source = {
  /** The API's `object` filter. Empty selects all tasks. */
  readonly object: string;
  /** Undefined selects the main container. */
  readonly sidecar?: string | undefined;
};

/** The requests to send, and how much of the task name prefixes each line. */
export type LogSelection = {
  readonly sources: readonly Source[];
  readonly names: "none" | "task" | "namespace";
};

/** A name selects the container of that Compose service. A namespace selects all its containers. */
export async function resolveLogSources(
  session: Session,
  texts: readonly string[],
  {
    namespace,
    allContainers,
  }: { readonly namespace?: string | undefined; readonly allContainers: boolean },
): Promise<LogSelection> {
  const { client, signal } = session;
  if (texts.length === 0) {
    const services =
      namespace !== undefined || allContainers
        ? await client.call("listServices", { query: { namespace }, signal })
        : [];
    const sidecars = services.flatMap((service) =>
      sidecarSources(service, toObjectFilter(service)),
    );
    return {
      sources: mergeSources([{ object: "" }, ...sidecars]),
      names: namespace === undefined ? "namespace" : "task",
    };
  }
  const found = await Array.fromAsync(texts, (text) => resolveTaskSelector(session, text));
  for (const { service } of found) noteEarlierRuns(session, service);
  const sources = mergeSources(
    found.flatMap(({ service, task, sidecar }) => {
      const object = toObjectFilter(service, task);
      return allContainers ? [{ object }, ...sidecarSources(service, object)] : { object, sidecar };
    }),
  );
  const namespaces = new Set(found.map(({ service }) => service.namespace));
  const isOne = found.length === 1 && found[0]?.task !== undefined && sources.length === 1;
  return { sources, names: isOne ? "none" : namespaces.size > 1 ? "namespace" : "task" };
}

/**
 * Notes that the last lines may be from a failed run, if the newest printed nothing or its node is
 * gone.
 */
function noteEarlierRuns({ note }: Session, { namespace, name, job }: ServiceView): void {
  const newest = job?.runs.at(-1);
  if (newest?.state !== "succeeded" || !job?.runs.some(({ failed }) => failed > 0)) return;
  note(
    `notice: the newest run (${newest.number}) of ${name} succeeded; some lines may be from earlier failed attempts, and logs on removed nodes are lost. See: skein job runs ${namespace}/${name}\n`,
  );
}

export function toObjectFilter({ namespace, name }: ServiceView, task?: string): string {
  const key = `${namespace}/${name}`;
  return task === undefined ? key : `${key}/${task.replace(`${name}.`, "")}`;
}

function sidecarSources(service: ServiceView, object: string): readonly Source[] {
  return sidecarNamesOf(service).map((sidecar) => ({ object, sidecar }));
}

function mergeSources(sources: readonly Source[]): readonly Source[] {
  return [...Map.groupBy(sources, ({ sidecar }) => sidecar)].map(([sidecar, group]) => ({
    object: [...new Set(group.map(({ object }) => object))].join(","),
    sidecar,
  }));
}

/** Concatenates finite streams, or interleaves endless ones as their items arrive. */
export async function* mergeLogStreams<Item>(
  streams: readonly AsyncIterable<Item>[],
  { areEndless }: { readonly areEndless: boolean },
): AsyncIterable<Item> {
  if (!areEndless || streams.length === 1) {
    for (const stream of streams) yield* stream;
    return;
  }
  const all = new PassThrough({ objectMode: true }).setMaxListeners(0);
  const forward = async (stream: AsyncIterable<Item>) => {
    for await (const item of stream) if (!all.write(item)) await once(all, "drain");
  };
  Promise.all(streams.map(forward)).then(
    () => all.end(),
    (error: Error) => all.destroy(error),
  );
  yield* all;
}
