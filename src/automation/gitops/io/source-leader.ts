// Connects the source controller and the leader's operations to Git, the renderer and the API.

import { hash } from "node:crypto";
import { rm } from "node:fs/promises";
import { ApiError } from "../../../api/contract/problem.ts";
import { listPendingPrunes } from "../../../api/views/source-pruning.ts";
import type { RegistryAccess } from "../../../features/images/io/registry-access.ts";
import type { AutomationCredentials } from "../../../features/secrets/io/automation-credentials.ts";
import { type Abortable, assert } from "../../../lib/index.ts";
import { registryOf } from "../../../model/spec/images/registry-login.ts";
import { findAutomation } from "../../../model/state/automation/records.ts";
import { namespaceOfSource } from "../../../model/state/automation/source-grant.ts";
import type { Source } from "../../../model/state/automation/source-phase.ts";
import type { NodeContext } from "../../../node/context.ts";
import type { DownloadCharts } from "../charts/remote-chart.ts";
import { type SourceController, startSourceController } from "../controller/source-controller.ts";
import type { SyncStep } from "../controller/source-reconciler.ts";
import type { LeaderOperations, RequestOf } from "../leader-calls.ts";
import {
  ageRecipients,
  loadAgeKeys,
  parseAgeKeys,
  sealNextAgeKey,
  toRecipient,
} from "../render/io/age-key.ts";
import { listRefs } from "../render/io/git.ts";
import { renderCommit } from "../render/io/render-commit.ts";
import { completeSettings, resolveRef, toRemote, withoutDefaults } from "../source-settings.ts";
import { type SyncDeps, syncCommit } from "../sync/io/sync-commit.ts";
import { requireSource } from "../update-source.ts";

type Deps = Omit<NodeContext, "credentials"> & {
  readonly credentials: AutomationCredentials;
  readonly openStoredLogins: RegistryAccess["openStoredLogins"];
  readonly api: SyncDeps;
};

const maxConcurrentDiffs = 2;

export async function createSourceLeader(deps: Deps) {
  const { state, credentials, paths } = deps;
  // A crash leaves its checkouts behind.
  await rm(paths.checkouts, { recursive: true, force: true });
  let controller: SourceController | undefined;
  let diffs = 0;

  const operations: LeaderOperations = {
    checkAccess: (request, options) => checkAccess(deps, request, options),
    async diff({ namespace }, options) {
      if (diffs >= maxConcurrentDiffs)
        throw new ApiError("busy", `${diffs} other diffs are running. Try again shortly.`);
      const source = requireSource(state.get(), namespace);
      diffs += 1;
      try {
        return await diff(deps, source, options);
      } finally {
        diffs -= 1;
      }
    },
    async poll({ namespace }) {
      controller?.poll(namespace);
      return null;
    },
    readWebhookSecret: async ({ namespace }) =>
      credentials.open(requireSource(state.get(), namespace))["webhookSecret"] ?? null,
    async readAgeRecipient({ namespace }, options) {
      const { ageKey } = await loadAgeKeys(deps, credentials, options);
      const recipients = ageRecipients(ageKey, namespace);
      return recipients.namespace ?? recipients.cluster;
    },
    sealNextAgeKey: (_, options) => sealNextAgeKey(deps, credentials, options),
    async listOldKeyFiles({ namespace }, options) {
      const source = requireSource(state.get(), namespace);
      const commit = await resolveCommit(deps, source, options);
      await using rendered = await render(deps, source, commit, options);
      return [...rendered.oldKeyFiles];
    },
  };

  function startController(): SourceController {
    controller = startSourceController({
      ...deps,
      listPendingPrunes: (source) => listPendingPrunes(deps.api.facts(), source),
      remoteKeyOf: (source) => hash("sha256", JSON.stringify(openRemote(deps, source))),
      listRefs: (source, options) => listRefs(openRemote(deps, source), options),
      sync: (source, step, options) => sync(deps, source, { ...step, isDryRun: false }, options),
    });
    return controller;
  }

  return { operations, startController };
}

async function checkAccess(
  { state, credentials }: Deps,
  { namespace: name, settings, credentials: given }: RequestOf<"checkAccess">,
  options: Abortable,
) {
  // Credentials are never carried over to another URL.
  const kept = settings.url === undefined ? requireSource(state.get(), name) : undefined;
  const secrets = { ...(kept && credentials.open(kept)), ...given };
  const current = findAutomation(state.get(), "source", name);
  const variables = { ...kept?.spec.variables, ...settings.variables };
  const merged = {
    // An existing source keeps accepting the commits that it has accepted.
    refusesPlaintext: current ? current.spec.refusesPlaintext : true,
    ...kept?.spec,
    ...settings,
    variables,
    namespace: chooseNamespace(current, settings.namespace),
    ageRecipients: parseAgeKeys(secrets.ageKeys).map(toRecipient),
    isSuspended: current?.spec.isSuspended ?? false,
  };
  const spec = withoutDefaults(name, completeSettings(merged, secrets));
  const { ref } = resolveRef(spec, await listRefs(toRemote(spec, secrets), options));
  return {
    spec: { ...spec, ref },
    credentials: credentials.seal({ kind: "source", name }, secrets),
  };
}

/** In another namespace, its services would start on empty volumes. */
function chooseNamespace(current: Source | undefined, requested: string | undefined) {
  if (current === undefined) return requested;
  const { name } = current;
  const namespace = namespaceOfSource(current);
  if (requested === undefined || requested === namespace) return namespace;
  throw new ApiError(
    "conflict",
    `The source ${name} deploys to the namespace ${namespace}, and cannot move to ${requested}. Choose another name, or remove it first: skein source rm ${name}`,
  );
}

async function resolveCommit(deps: Deps, source: Source, options: Abortable) {
  return resolveRef(source.spec, await listRefs(openRemote(deps, source), options)).commit;
}

async function diff(deps: Deps, source: Source, options: Abortable) {
  const commit = await resolveCommit(deps, source, options);
  const saveInventory = async () => assert(false, "a dry run saves no inventory");
  const step = { commit, corrects: "all", isDryRun: true, saveInventory } as const;
  const { changes, warnings } = await sync(deps, source, step, options);
  return { commit, changes, warnings };
}

async function sync(
  deps: Deps,
  source: Source,
  { commit, ...step }: SyncStep & { readonly isDryRun: boolean },
  options: Abortable,
) {
  const { name, generation, spec, status } = source;
  const namespace = namespaceOfSource(source);
  // Read before any wait: it fences the writes of a leader that is deposed meanwhile.
  const { term } = deps.raft.status.get();
  await using rendered = await render(deps, source, commit, options);
  const request = {
    ...step,
    source: { name, generation, term },
    namespace,
    rendered,
    inventory: status?.inventory,
    prunes: spec.prunes,
  };
  return { ...(await syncCommit(deps.api, request, options)), subject: rendered.subject };
}

async function render(deps: Deps, source: Source, commit: string, options: Abortable) {
  return await renderCommit(
    {
      ...(await loadAgeKeys(deps, deps.credentials, options)),
      remote: openRemote(deps, source),
      commit,
      settings: {
        ...source.spec,
        namespace: namespaceOfSource(source),
        ageKeys: parseAgeKeys(deps.credentials.open(source)["ageKeys"]),
      },
      directory: deps.paths.checkouts,
      downloadCharts: openCharts(deps, source),
    },
    options,
  );
}

function openCharts({ paths, openStoredLogins }: Deps, source: Source): DownloadCharts {
  const namespace = namespaceOfSource(source);
  return async (charts, options) => {
    const { createChartDownloader } = await import("../charts/io/download-charts.ts");
    const download = createChartDownloader({
      hosts: source.spec.chartHosts ?? [],
      namespace,
      cacheDirectory: paths.charts,
      // Logins are found by an image's name, where a host without a dot or port means Docker Hub.
      openLogins: async (host, call) =>
        registryOf(`${host}/chart`) === host
          ? await openStoredLogins(`${host}/chart`, namespace, call)
          : [],
    });
    await download(charts, options);
  };
}

function openRemote({ credentials }: Deps, source: Source) {
  return toRemote(source.spec, credentials.open(source));
}
