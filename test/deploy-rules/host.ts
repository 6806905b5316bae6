// A host on virtual time, with an in-memory engine. Its images and volumes outlive a cluster.

import { hash } from "node:crypto";
import {
  existsSync,
  mkdirSync,
  mkdtempDisposableSync,
  readdirSync,
  readFileSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import { setImmediate, setTimeout } from "node:timers/promises";
import { EventQueue } from "../../sim/event-queue.ts";
import { SimProcess } from "../../sim/gossip/process.ts";
import type { ImageStore, LocalImageInfo } from "../../src/agent/runtime/image-store.ts";
import { MemoryHost, type VolumeStore } from "../../src/agent/runtime/index.ts";
import { type MemoryProcess, missingImageError } from "../../src/agent/runtime/memory-host.ts";
import type { Registries } from "../../src/features/images/io/image-deps.ts";
import { type Clock, nodeId } from "../../src/lib/index.ts";
import { withoutPin } from "../../src/model/spec/index.ts";
import { memoryVolumes } from "../agent/runtime/memory-volumes.ts";

export class Host implements Disposable {
  /** In memory, as the files of secrets must be. */
  readonly directory = mkdtempDisposableSync("/dev/shm/skein-rules-");
  readonly clock: Clock;
  readonly engine: MemoryHost;
  readonly volumes: VolumeStore;
  /** The tag of the image that last ran on the files of the database. */
  databaseTag: string | undefined;
  /** The image of the last container that has exited with 0, without its digest. */
  migrationImage: string | undefined;
  /** By name. */
  readonly images = new Map<string, LocalImageInfo>();
  readonly #timers = new EventQueue();
  readonly #work = new Set<Promise<unknown>>();

  constructor() {
    const timing = { queue: this.#timers, clockRate: 1, onWake: () => undefined };
    this.clock = new SimProcess(nodeId("n1"), timing).clock;
    this.engine = new MemoryHost({ clock: this.clock, program: (each) => this.#run(each) });
    this.volumes = this.#openVolumes();
  }

  /** Stops time until `work` has ended, since it waits for the real event loop. */
  hold<Result>(work: Promise<Result>): Promise<Result> {
    const ended: Promise<unknown> = work
      .catch(() => undefined)
      .then(() => this.#work.delete(ended));
    this.#work.add(ended);
    return work;
  }

  /** Lets time pass until `isDone`. It stands still while real files are being read. */
  async runUntil(isDone: () => boolean): Promise<void> {
    for (;;) {
      await Promise.all(this.#work);
      await setImmediate();
      if (this.#work.size > 0) continue;
      if (isUsingFiles()) await setTimeout(1);
      else if (isDone()) return;
      else this.#timers.runNext();
    }
  }

  /** Lets time pass for work that waits for the node. */
  async runDuring(work: Promise<unknown>): Promise<void> {
    let hasEnded = false;
    const ended = work.finally(() => {
      hasEnded = true;
    });
    await Promise.all([ended, this.runUntil(() => hasEnded)]);
  }

  get imageStore(): ImageStore {
    const { images } = this;
    const noArchives = () => Promise.reject(new Error("This engine has no archives."));
    return {
      find: async (name) => images.get(name),
      tag: async (id, name) => {
        const image = images.values().find((each) => each.id === id);
        if (image !== undefined) images.set(name, image);
      },
      remove: async (name) => images.delete(name),
      ...{ listRecent: noArchives, reusesLayers: noArchives, save: noArchives, load: noArchives },
    };
  }

  /** Has every image except those with the tag `missing`. */
  get registries(): Registries {
    const isMissing = (image: string) => image.includes(":missing");
    return {
      pin: async (image) =>
        isMissing(image) ? undefined : `${image}@sha256:${hash("sha256", image)}`,
      pull: async (image) => {
        if (isMissing(image)) throw missingImageError(image);
        const id = hash("sha256", image);
        const content = { platform: "linux/amd64", layers: [], size: 1, createdAtMs: 0 };
        const major = /^postgres:(\d+)/.exec(image)?.[1];
        const settings = major && { environment: { PG_MAJOR: major } };
        const names = { id, fingerprint: id, tags: [], digests: [image] };
        this.images.set(image, { ...names, ...content, ...settings });
      },
    };
  }

  [Symbol.dispose](): void {
    this.directory.remove();
  }

  /** A container writes to its volumes. With the variable `EXIT`, it only exits with that status. */
  #run({ request: { template }, exit }: MemoryProcess): void {
    const status = template.environment["EXIT"];
    if (status !== undefined) {
      if (status === "0") this.migrationImage = withoutPin(template.image);
      exit(Number(status));
      return;
    }
    const volumes = template.mounts.filter(({ kind }) => kind === "volume");
    const directories = volumes.map(({ source = "" }) => this.#directoryOf(source));
    for (const directory of directories) writeFileSync(join(directory, "data"), "");
    const [, tag, major = ""] = /^postgres:((\d+)\.\d+)/.exec(template.image) ?? [];
    const [data] = directories;
    if (tag === undefined || data === undefined) return;
    const versionFile = join(data, "PG_VERSION");
    if (!existsSync(versionFile)) writeFileSync(versionFile, major);
    if (readFileSync(versionFile, "utf8") === major) this.databaseTag = tag;
    else exit(1);
  }

  /** Each volume has a real directory, since the node looks at the files of a database. */
  #openVolumes(): VolumeStore {
    const { store } = memoryVolumes();
    return {
      ...store,
      create: async (definition, options) => {
        const mountpoint = this.#directoryOf(definition.name);
        mkdirSync(mountpoint, { recursive: true });
        return Object.assign(await store.create(definition, options), { mountpoint });
      },
      probe: async (name, options) => {
        const volume = await store.find(name, options);
        return volume && (readdirSync(volume.mountpoint).length === 0 ? { isEmpty: true } : {});
      },
    };
  }

  #directoryOf(volume: string): string {
    return join(this.directory.path, "volumes", volume);
  }
}

function isUsingFiles(): boolean {
  return process.getActiveResourcesInfo().some((name) => /^FSReq|CloseReq$/.test(name));
}
