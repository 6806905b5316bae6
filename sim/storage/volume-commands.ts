// Runs the operator's volume commands in the storage simulation.

import { ApiError, type VolumeView } from "../../src/api/contract/index.ts";
import { planPrune } from "../../src/features/volumes/deletion.ts";
import { codeOf, messageOf } from "../../src/lib/index.ts";
import { packWrites } from "./archive.ts";
import type { Cluster, Host } from "./cluster.ts";
import type { Context } from "./context.ts";
import type { Daemon } from "./daemon.ts";
import type { Directory } from "./disk.ts";
import type { Oracle, Order } from "./oracle.ts";

/** A copy or import continues for a while after its client disconnects. */
const lingerMs = 10_000;

type CopyFlags = {
  readonly replace: boolean;
  readonly from: string | undefined;
  /** The storage that may move with the volume. */
  readonly tied: readonly string[];
};

type Api = Daemon["volumes"]["handlers"];
type Base = ReturnType<typeof baseRequest>;

function baseRequest(signal: AbortSignal) {
  return { params: {}, query: {}, body: undefined, author: "local", signal };
}

/** `skein volume ...`, sent to the production API handlers of a random node. */
export class VolumeCommands {
  readonly #context: Context;
  readonly #cluster: Cluster;
  readonly #oracle: Oracle;

  constructor(context: Context, cluster: Cluster, oracle: Oracle) {
    this.#context = context;
    this.#cluster = cluster;
    this.#oracle = oracle;
  }

  copy(volume: string, host: Host, { tied, ...flags }: CopyFlags): void {
    const { replace } = flags;
    const orders = tied.map((name): Order => ({ name, host, kind: replace ? "replace" : "fill" }));
    const body = { to: host.name, ...flags };
    this.#call("copy", { volume, ...body }, orders, (api, base) =>
      Array.fromAsync(api.copyVolume.handle({ ...base, params: { volume }, body })),
    );
  }

  import(volume: string, host: Host, replace: boolean): void {
    const writes = [this.#context.serial(), this.#context.serial()];
    const order: Order = { name: volume, host, kind: replace ? "replace" : "fill" };
    this.#oracle.datasets.imports.push({ name: volume, writes: new Set(writes) });
    this.#call(
      "import",
      { volume, node: host.name, replace, writes },
      [order],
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

  remove(volume: string, host: Host): void {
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
          .named(name)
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
    return ![...this.#cluster.state.services].some(
      ([key, { spec }]) =>
        key === name || spec.template.mounts.some(({ source }) => source === name),
    );
  }

  #call(
    verb: string,
    shown: object,
    orders: readonly Order[],
    run: (api: Api, base: Base, daemon: Daemon) => Promise<unknown>,
  ): void {
    const context = this.#context;
    const daemon = context.pick(this.#cluster.hosts.flatMap((host) => host.daemon ?? []));
    if (daemon === undefined) return;
    const note = (text: string) =>
      context.trace.line(() => `operator: ${verb} ${JSON.stringify(shown)} ${text}`);
    note(`at ${daemon.process.id}`);
    for (const order of orders) this.#oracle.orders.add(order);
    const onDone = () => {
      note("is done");
      context.count(`volume ${verb}`);
      for (const order of orders) this.#oracle.orders.delete(order);
    };
    const onError = (error: unknown) => {
      note(`failed: ${messageOf(error)}`);
      const isExpected = error instanceof ApiError || codeOf(error) === "no_quorum";
      if (!isExpected) context.time.violated(`volume ${verb} threw: ${messageOf(error)}`);
      for (const order of orders) context.after(lingerMs, () => this.#oracle.orders.delete(order));
    };
    run(daemon.volumes.handlers, baseRequest(new AbortController().signal), daemon).then(
      onDone,
      onError,
    );
  }
}
