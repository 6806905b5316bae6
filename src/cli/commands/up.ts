import { codeOf } from "../../kernel/index.ts";
import { describeAddresses, portWarnings } from "../addresses-text.ts";
import { withAwaitedUrls } from "../awaited-urls.ts";
import { describeChanges } from "../changes-text.ts";
import { confirm, type YesFlag } from "../confirm.ts";
import { followRollout } from "../follow.ts";
import { noteLeftOver } from "../left-over.ts";
import { type ManifestFlags, manifestOptions, readManifest } from "../manifest-files.ts";
import { refusedStarts } from "../refused-starts.ts";
import type { Session } from "../session.ts";
import { servicesToSubmit } from "../submission.ts";
import type { SubmissionOptions } from "../submission-step.ts";
import { tellWhereabouts } from "../whereabouts.ts";
import { type QueueFlags, queueQuery } from "./queue.ts";

type UpOptions = ManifestFlags &
  Pick<SubmissionOptions, "onConflict" | "registryAuth"> &
  YesFlag &
  QueueFlags & {
    readonly detach?: boolean;
    readonly dryRun?: boolean;
    readonly build?: boolean;
    readonly pull?: "always" | "missing" | "never";
  };

/** `skein up`: reads the file, submits it, shows the change and follows it to its end. */
export async function up(session: Session, options: UpOptions): Promise<void> {
  const files = await manifestOptions(session, options);
  const manifest = readManifest(session, options, files);
  const { isInDoubt, remember } = await tellWhereabouts(session, files, manifest);
  if (isInDoubt && !options.dryRun)
    await confirm(session, { yes: options.yes, question: "Deploy it all the same?" });
  const specs = await servicesToSubmit(session, manifest, {
    isDryRun: options.dryRun ?? false,
    onConflict: options.onConflict,
    registryAuth: options.registryAuth,
    files,
    build: options.build,
    pull: options.pull,
  });
  const since = new Date(session.now());
  const applied = await session.client.call("applyServices", {
    query: queueQuery(options),
    body: { services: specs, dryRun: options.dryRun ?? false, pull: options.pull },
    signal: session.signal,
  });
  if (!options.dryRun) remember();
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
  const running = await followRollout(session, new Set(submitted.map(({ name }) => name)), {
    namespace,
    isUpdate: true,
    changes: applied.changes,
  }).catch(async (error: unknown) => {
    // It may be why they fail.
    if (["failed", "timed_out"].includes(codeOf(error) ?? ""))
      await noteNameless(session, namespace);
    throw error;
  });
  const services = await withAwaitedUrls(session, running);
  const status = await session.client.call("status", { signal: session.signal });
  if (isJson) session.print(`${JSON.stringify({ ...applied, services }, undefined, 2)}\n`);
  else session.print(describeAddresses(services, status));
  // The tasks run all the same, so that this is no failure.
  for (const warning of portWarnings(services, status)) session.note(`warning: ${warning}\n`);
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
