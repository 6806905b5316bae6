// A repository on a real Git server, and the source that follows it.

import { join } from "node:path";
import type { DemoNode } from "../../../scripts/demo/cluster.ts";
import type { ServiceView } from "../../../src/api/contract/index.ts";
import type { SourceView } from "../../../src/api/contract/workloads/sources.ts";
import { assert } from "../../../src/lib/index.ts";
import type { Files, GitServer } from "../../automation/gitops/git-server.ts";
import { until } from "../../until.ts";

/** Commits the files, adds a self-healing source, and waits for its rollout. */
export async function followRepository(
  node: DemoNode,
  server: GitServer,
  namespace: string,
  files: Files,
  path = ".",
) {
  const repository = await server.createRepository(namespace);
  const skein = async (...args: readonly string[]) => {
    const { status, stdout, stderr } = await node.skein(...args);
    assert(status === 0, `skein ${args.join(" ")} exited with ${status}: ${stderr}`);
    return stdout;
  };
  const get = async <View>(path: string) => {
    const view = await node.get<View>(path);
    assert(view !== undefined, `${path} is served`);
    return view;
  };
  const source = () => get<SourceView>(`/v1/sources/${namespace}`);
  const services = () => node.json<ServiceView[]>("ls", "-n", namespace);
  const untilSource = (what: string, test: (view: SourceView) => boolean) =>
    until(what, () => source().then(test));
  const firstCommit = await repository.commit(files);
  const { url, username } = repository.https;
  const login = [
    `--username=${username}`,
    `--password-file=${join(server.root, "password")}`,
    `--ca-file=${join(server.root, "ca.pem")}`,
  ];
  await skein(
    "source",
    "add",
    "--allow-builds",
    namespace,
    url,
    ...login,
    `--path=${path}`,
    "--interval=1s",
    "--self-heal",
  );
  return {
    repository,
    firstCommit,
    skein,
    services,
    service: (name: string) => get<ServiceView>(`/v1/services/${namespace}/${name}`),
    versions: async () => (await services()).map(({ name, version }) => `${name} ${version}`),
    drift: async () => (await source()).drift.map(({ kind, resource }) => `${kind} ${resource}`),
    untilRolledOut: () => untilSource("the rollout", ({ rollout }) => rollout.state === "complete"),
    /** Returns the changes of the sync and its pruning, or its error. */
    async push(changed: Files): Promise<string> {
      const commit = await repository.commit(changed);
      await untilSource(
        commit,
        ({ synced, attemptedCommit, phase }) =>
          synced?.commit === commit || (attemptedCommit === commit && phase === "failed"),
      );
      await untilSource(
        "pruning",
        ({ phase, pruning = [] }) =>
          phase !== "syncing" &&
          pruning.every(({ state }) => ["protected", "referenced"].includes(state)),
      );
      const { error, history } = await source();
      const syncs = history.filter((sync) => sync.commit === commit).reverse();
      return error?.message ?? syncs.flatMap(({ changes }) => changes).join(", ");
    },
  };
}
