// Implements `skein rollout status`, `pause` and `resume`.

import type { Change, ServiceView } from "../../../api/contract/index.ts";
import { codeOf } from "../../../lib/index.ts";
import { oneOffOrigin } from "../../../model/spec/index.ts";
import { withDependencies } from "../../project/dependencies.ts";
import { listProjectServices } from "../../project/project-services.ts";
import { followRollout } from "../../rollout/follow.ts";
import { CliError } from "../../session/cli-error.ts";
import { parseDurationFlag } from "../../session/duration.ts";
import { kindPrefixPattern } from "../../session/kind-prefix.ts";
import { resolveService, type Session, show } from "../../session/session.ts";
import { withWaitTimeout } from "../../session/wait-timeout.ts";

/**
 * `skein rollout status [NAME …]`: waits for rollouts and exits like the `up` that started them.
 */
export async function awaitRollout(
  session: Session,
  texts: readonly string[],
  { wait = "0" }: { readonly wait?: string } = {},
): Promise<void> {
  const timeoutMs = parseDurationFlag("--wait", wait);
  const named =
    texts.length === 0
      ? await listDeployed(session)
      : await Array.fromAsync(joinKindPrefix(texts), (text) =>
          findWorkload(session, text, { checksKind: false }),
        );
  const ended = await withWaitTimeout(session, timeoutMs, async (limited) => {
    // Scheduled runs are not part of a project's deployment, so wait only if they are named.
    if (texts.length > 0) for (const service of named) await followScheduled(limited, service);
    return await follow(limited, named);
  });
  show(session, ended, () => "");
}

async function follow(
  session: Session,
  named: readonly ServiceView[],
): Promise<readonly ServiceView[]> {
  const ended: ServiceView[] = [];
  for (const [namespace, services] of Map.groupBy(named, (each) => each.namespace)) {
    const changes = await collectDependencies(session, namespace, services);
    const names = new Set([...services, ...changes].map(({ name }) => name));
    const options = { namespace, isUpdate: true, changes, joinsReleases: true };
    ended.push(...(await followRollout(session, names, options)));
  }
  return ended;
}

/** Follows the active run of a scheduled job, or else its last run. */
async function followScheduled(
  session: Session,
  { namespace, name, job }: ServiceView,
): Promise<void> {
  if (job === null || job.schedule === null) return;
  const newest =
    job.runs.findLast(({ state }) => state === "active") ??
    job.runs.findLast(({ state }) => state !== "skipped");
  if (newest === undefined) return;
  const run = { name, number: newest.number };
  await followRollout(session, new Set([name]), { namespace, isUpdate: false, run });
}

async function listDeployed(session: Session): Promise<readonly ServiceView[]> {
  const { namespace, all } = await listProjectServices(session, "follow");
  const services = all.filter(({ spec }) => oneOffOrigin(spec) === undefined);
  if (services.length > 0) return services;
  throw new CliError(
    "not_found",
    `Namespace "${namespace}" has no services to wait for. See: skein ls`,
  );
}

/**
 * Returns the transitive dependencies as no-op changes: they are followed too, but their earlier
 * rollbacks do not count as failures.
 */
async function collectDependencies(
  { client, signal }: Session,
  namespace: string,
  services: readonly ServiceView[],
): Promise<readonly Change[]> {
  const all = await client.call("listServices", { query: { namespace }, signal });
  const active = all.filter(({ spec }) => !spec.isStopped);
  const dependencies = withDependencies(active, services).filter(
    (each) => !services.includes(each),
  );
  return dependencies.map(({ name }) => ({ namespace, name, action: "none", details: [] }));
}

/** Rewrites `deployment web` as `deployment/web`. `job` and `service` may be service names. */
function joinKindPrefix(texts: readonly string[]): readonly string[] {
  const [kind = "", ...names] = texts;
  const isKind = /^(?:deploy|deployments?|statefulsets?|sts|daemonsets?|ds)$/.test(kind);
  return isKind && names.length > 0 ? names.map((name) => `${kind}/${name}`) : texts;
}

/** Finds a service, also by kubectl's `deploy/web`. A namespace of that name takes precedence. */
async function findWorkload(
  session: Session,
  text: string,
  { checksKind } = { checksKind: true },
): Promise<ServiceView> {
  try {
    return await resolveService(session, text);
  } catch (error) {
    const [, workloadKind, name] = kindPrefixPattern.exec(text) ?? [];
    if (name === undefined || codeOf(error) !== "not_found") throw error;
    return await resolveService(checksKind ? { ...session, workloadKind } : session, name);
  }
}

/** `skein rollout pause NAME` */
export async function pauseRollout(session: Session, text: string): Promise<void> {
  const { namespace, name, response } = await steerRollout(session, text, "pause");
  const key = `${namespace}/${name}`;
  show(session, response, () => `paused ${key}; continue with: skein rollout resume ${key}\n`);
}

/** `skein rollout resume NAME`: resumes a rollout and waits for it. */
export async function resumeRollout(
  session: Session,
  text: string,
  { detach }: { readonly detach?: boolean },
): Promise<void> {
  const { namespace, name, response } = await steerRollout(session, text, "resume");
  show(session, response, () => `resumed ${namespace}/${name}\n`);
  if (detach) return;
  await followRollout(session, new Set([name]), { namespace, isUpdate: true, joinsReleases: true });
}

async function steerRollout(session: Session, text: string, action: "pause" | "resume") {
  const { client, signal } = session;
  const { namespace, name } = await findWorkload(session, text);
  const params = { namespace, name };
  const response = await client.call("steerRollout", { params, body: { action }, signal });
  return { ...params, response };
}
