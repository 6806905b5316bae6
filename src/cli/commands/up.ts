import type { ServiceView, StatusView } from "../../api/index.ts";
import { codeOf } from "../../kernel/index.ts";
import { describeChanges } from "../changes-text.ts";
import { followRollout } from "../follow.ts";
import { noteLeftOver } from "../left-over.ts";
import { type ManifestFlags, manifestOptions, readManifest } from "../manifest-files.ts";
import { refusedStarts } from "../refused-starts.ts";
import type { Session } from "../session.ts";
import { servicesToSubmit } from "../submission.ts";
import type { SubmissionOptions } from "../submission-step.ts";
import { type QueueFlags, queueQuery } from "./queue.ts";

type UpOptions = ManifestFlags &
  Pick<SubmissionOptions, "onConflict"> &
  QueueFlags & {
    readonly detach?: boolean;
    readonly dryRun?: boolean;
  };

/** `skein up`: reads the file, submits it, shows the change and follows it to its end. */
export async function up(session: Session, options: UpOptions): Promise<void> {
  const files = await manifestOptions(session, options);
  const manifest = readManifest(session, options, files);
  const specs = await servicesToSubmit(session, manifest, {
    isDryRun: options.dryRun ?? false,
    onConflict: options.onConflict,
    files,
  });
  const since = new Date(session.now());
  const applied = await session.client.call("applyServices", {
    query: queueQuery(options),
    body: { services: specs, dryRun: options.dryRun ?? false },
    signal: session.signal,
  });
  const isJson = session.output === "json";
  if (!isJson) session.print(describeChanges(applied, options.dryRun ?? false));
  noteLeftOver(session, files, applied.others);
  for (const notice of applied.notices) session.note(`warning: ${notice}\n`);
  if (options.dryRun || options.detach) {
    if (isJson) session.print(`${JSON.stringify(applied, undefined, 2)}\n`);
    if (!options.dryRun) await noteNameless(session, manifest.namespace);
    return;
  }
  const { namespace, services: submitted } = manifest;
  const services = await followRollout(session, new Set(submitted.map(({ name }) => name)), {
    namespace,
    isUpdate: true,
    changes: applied.changes,
  }).catch(async (error: unknown) => {
    // It may be why they fail.
    if (["failed", "timed_out"].includes(codeOf(error) ?? ""))
      await noteNameless(session, namespace);
    throw error;
  });
  const status = await session.client.call("status", { signal: session.signal });
  if (isJson) session.print(`${JSON.stringify({ ...applied, services }, undefined, 2)}\n`);
  else session.print(describeAddresses(services, status));
  // The tasks run all the same, so that this is no failure.
  for (const { node, message } of closedFor(services, status)) {
    session.note(`warning: ${node}: ${message}\n`);
  }
  for (const { node, service, message } of await refusedStarts(session, services, since)) {
    session.note(`warning: ${node} could not start ${service}, others run it: ${message}\n`);
  }
  await noteNameless(session, namespace);
}

async function noteNameless({ client, signal, note }: Session, namespace: string): Promise<void> {
  // An older daemon does not know the question, and what was submitted stands without the answer.
  const notices = await client.call("nameless", { params: { namespace }, signal }).catch(() => []);
  for (const notice of notices) note(`warning: ${notice}\n`);
}

type ClosedPort = StatusView["closedPorts"][number];

/** Ports on which these services do not answer, such as one that another program has. */
function closedFor(services: readonly ServiceView[], status: StatusView): readonly ClosedPort[] {
  const endpoints = services.flatMap((service) => service.endpoints);
  return status.closedPorts.filter((closed) =>
    endpoints.some((endpoint) => isServedBy(endpoint, closed)),
  );
}

/** Host names are served on one port of each node, which may be another one on each. */
function isServedBy(endpoint: string, { port, isHttp }: ClosedPort): boolean {
  const published = publishedPort(endpoint);
  return published === undefined ? isHttp : published === port && !isUdp(endpoint);
}

function isUdp(endpoint: string): boolean {
  return endpoint.endsWith("/udp");
}

/** Of a published port; undefined for a host name. */
function publishedPort(endpoint: string): number | undefined {
  const port = /^:(\d+)->/.exec(endpoint)?.[1];
  return port === undefined ? undefined : Number(port);
}

function describeAddresses(services: readonly ServiceView[], { closedPorts }: StatusView): string {
  const lines = services.flatMap(({ name, endpoints }) =>
    endpoints.map((endpoint) => {
      const port = publishedPort(endpoint);
      const without = closedPorts.filter((closed) => isServedBy(endpoint, closed));
      const nodes = [...new Set(without.map(({ node }) => node))].join(", ");
      const every =
        port === undefined
          ? endpoint
          : `${isUdp(endpoint) ? "UDP " : ""}port ${port} of every node`;
      const but = port === undefined ? ", not by way of" : " but";
      return `${name}: ${every}${nodes === "" ? "" : `${but} ${nodes}`}\n`;
    }),
  );
  return lines.join("");
}
