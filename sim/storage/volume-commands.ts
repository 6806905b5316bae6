// Runs the operator's volume commands in the storage simulation.

import { ApiError, type VolumeView } from "../../src/api/contract/index.ts";
import { planPrune } from "../../src/features/volumes/deletion.ts";
import { codeOf, messageOf } from "../../src/lib/index.ts";
import { packWrites } from "./archive.ts";
import type { StorageCluster, StorageHost } from "./cluster.ts";
import type { StorageContext } from "./context.ts";
import type { StorageDaemon } from "./daemon.ts";
import type { Directory } from "./disk.ts";
import type { Oracle, VolumeOperation } from "./oracle.ts";

/** A copy or import continues for a while after its client disconnects. */
const lingerMs = 10_000;

type CopyFlags = {
  readonly replace: boolean;
  readonly from: string | undefined;
  /** The storage that may move with the volume. */
  readonly tied: readonly string[];
};

type Api = StorageDaemon["volumes"]["handlers"];
type Base = ReturnType<typeof baseRequest>;

function baseRequest(signal: AbortSignal) {
  return { params: {}, query: {}, body: undefined, author: "local", signal };
}

/** `skein volume ...`, sent to the production API handlers of a random node. */
export class VolumeCommands {
  readonly #context: StorageContext;
  readonly #cluster: StorageCluster;
  readonly #oracle: Oracle;

  constructor(context: StorageContext, cluster: StorageCluster, oracle: Oracle) {
    this.#context = context;
    this.#cluster = cluster;
    this.#oracle = oracle;
  }

  copy(volume: string, host: StorageHost, { tied, ...flags }: CopyFlags): void {
    const { replace } = flags;
    const operations = tied.map(
      (name): VolumeOperation => ({ name, host, kind: replace ? "replace" : "fill" }),
    );
    const body = { to: host.name, ...flags };
    this.#call("copy", { volume, ...body }, operations, (api, base) =>
      Array.fromAsync(api.copyVolume.handle({ ...base, params: { volume }, body })),
    );
  }

  import(volume: string, host: StorageHost, replace: boolean): void {
    const writes = [this.#context.serial(), this.#context.serial()];
    const operation: VolumeOperation = { name: volume, host, kind: replace ? "replace" : "fill" };
    this.#oracle.datasets.imports.push({ name: volume, writes: new Set(writes) });
    // The data may have been copied here, and then deleted before any task mounted it.
    const { disk } = host.engine;
    const last = disk.history.findLast(({ name }) => name === volume);
    if (last?.isDeleted) this.#oracle.datasets.strandIfLost(last);
    this.#call(
      "import",
      { volume, node: host.name, replace, writes },
      [operation],
      async (api, base, { content }) => {
        const body = {
          node: host.name,
          replace,
          pieces: [await content.put([packWrites(writes)], base)],
        };
        await Array.fromAsync(api.importVolume.handle({ ...base, params: { volume }, body }));
      },
    );
  }

  remove(volume: string, host: StorageHost): void {
    const query = { node: host.name };
    const { disk } = host.engine;
    if (disk.find(volume) === undefined) this.#oracle.datasets.release(volume, disk);
    this.#call("rm", { volume, ...query }, [{ name: volume, host, kind: "remove" }], (api, base) =>
      api.removeVolume.handle({ ...base, params: { volume }, query }),
    );
  }

  /** It may delete redundant copies, and the volumes of removed services except synced folders. */
  prune(isUnattended: boolean): void {
    const { hosts, directories: copies } = this.#cluster;
    const unusedBefore = copies.filter((each) => this.#isUnused(each));
    this.list((views) => {
      for (const { name, node } of planPrune(views, { isUnattended }).deleted) {
        const host = hosts.find((each) => each.name === node);
        const directory = host?.engine.disk.find(name);
        if (host === undefined || directory === undefined) continue;
        const isUnused = unusedBefore.includes(directory) || this.#isUnused(directory);
        const isSynced = this.#oracle.datasets
          .findByName(name)
          .some(({ form }) => form === "synced" || form === "roaming");
        const kind = isUnused && !(isSynced && isUnattended) ? "remove" : "prune";
        this.#call("prune", { name, node }, [{ name, host, kind, copies }], (api, base) =>
          api.removeVolume.handle({ ...base, params: { volume: name }, query: { node } }),
        );
      }
    });
  }

  reset(name: string, node: string | undefined): void {
    const body = { name, node };
    this.#call("reset", body, [], (api, base) => api.resetStorage.handle({ ...base, body }));
  }

  adopt(name: string, node: string, from: string | undefined): void {
    const body = { name, node, from };
    this.#call("adopt", body, [], (api, base) => api.adoptStorage.handle({ ...base, body }));
  }

  list(use: (volumes: readonly VolumeView[]) => void): void {
    this.#call("ls", {}, [], async (api, base) =>
      use((await api.listVolumes.handle(base)).volumes),
    );
  }

  #isUnused({ name }: Directory): boolean {
    if (this.#oracle.isClaimed(name)) return false;
    return ![...this.#cluster.state.services].some(
      ([key, { spec }]) =>
        key === name || spec.template.mounts.some(({ source }) => source === name),
    );
  }

  #call(
    verb: string,
    traced: object,
    operations: readonly VolumeOperation[],
    run: (api: Api, base: Base, daemon: StorageDaemon) => Promise<unknown>,
  ): void {
    const context = this.#context;
    const daemon = context.pick(this.#cluster.hosts.flatMap((host) => host.daemon ?? []));
    if (daemon === undefined) return;
    const trace = (text: string) =>
      context.trace.line(() => `operator: ${verb} ${JSON.stringify(traced)} ${text}`);
    trace(`at ${daemon.process.id}`);
    for (const operation of operations) this.#oracle.operations.add(operation);
    const onDone = () => {
      trace("is done");
      context.count(`volume ${verb}`);
      for (const operation of operations) this.#oracle.operations.delete(operation);
    };
    const onError = (error: unknown) => {
      trace(`failed: ${messageOf(error)}`);
      const isExpected = error instanceof ApiError || codeOf(error) === "no_quorum";
      if (!isExpected) context.time.reportViolation(`volume ${verb} threw: ${messageOf(error)}`);
      for (const operation of operations)
        context.after(lingerMs, () => this.#oracle.operations.delete(operation));
    };
    run(daemon.volumes.handlers, baseRequest(new AbortController().signal), daemon).then(
      onDone,
      onError,
    );
  }
}
