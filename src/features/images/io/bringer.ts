// Fetches images onto this node, from a registry or from another node.

import { RuntimeError } from "../../../agent/runtime/errors.ts";
import type { ImageTransfer } from "../../../api/contract/index.ts";
import { type Abortable, codeOf, messageOf } from "../../../lib/index.ts";
import { timeoutSignal } from "../../../lib/io/system.ts";
import type { FailureDetails } from "../../../model/reasons/schemas.ts";
import { runsOn } from "../../../model/spec/images/platform.ts";
import { fingerprintIn, withoutPin } from "../../../model/spec/index.ts";
import { piecesOf } from "../../../model/spec/parcel.ts";
import { isNeverPulled } from "../image-uses.ts";
import { type ImageParts, ownName } from "./image-parts.ts";
import type { Holder, Machine } from "./image-peers.ts";
import { SharedWork } from "./shared-work.ts";

/** Timeout for asking the registry about an image that another node also has. */
const registryMs = 2_000;
const maxSources = 3;

/** The image's name in the engine, and the bytes received from other nodes. */
type Brought = { readonly name: string; readonly bytes: number };

/** Prefers the registry if it responds. Concurrent requests for one image share a fetch. */
export class Bringer {
  readonly #parts: ImageParts;
  readonly #work: SharedWork<Brought>;
  readonly #transfers = new Map<string, ImageTransfer>();

  constructor(parts: ImageParts) {
    this.#parts = parts;
    this.#work = new SharedWork(parts.signal);
  }

  transfers(): ImageTransfer[] {
    return [...this.#transfers.values()];
  }

  /** @throws CodedError `image_not_found`, or the engine's error. */
  async bring(image: string, wanted: Abortable): Promise<Brought> {
    const work = (shared: Abortable) =>
      this.#bring(image, shared).finally(() => this.#transfers.delete(image));
    return await this.#work.join(image, work, wanted);
  }

  async #bring(image: string, wanted: Abortable): Promise<Brought> {
    const { own, peers, state } = this.#parts;
    const isByContent = fingerprintIn(image) !== undefined;
    const present = await own.keep(image, wanted);
    const platform = await this.#parts.platform(wanted);
    if (present !== undefined) {
      if (!isByContent || runsOn(present.platform, platform))
        return { name: present.name, bytes: 0 };
      throw otherPlatform(image, present.platform, platform);
    }
    const { holders, silent } = await peers.holders(image, wanted);
    const sources = holders.filter((holder) => runsOn(holder.platform, platform));
    const isPullable = !isByContent && !isNeverPulled(state.get(), image);
    if (isPullable && (sources.length === 0 || (await this.#isServed(image, wanted)))) {
      try {
        return await this.#pull(image, wanted);
      } catch (error) {
        if (sources.length === 0 || codeOf(error) !== "image_not_found") throw error;
      }
    }
    if (sources.length > 0) return await this.#fetchFromAny(image, sources, wanted);
    if (holders[0] !== undefined) throw otherPlatform(image, holders[0].platform, platform);
    const summary = `No machine that answers has this build of ${withoutPin(image)}.`;
    throw unavailable(
      image,
      `${summary}${silent} On a host that has it, run: skein image push ${withoutPin(image)}; or rebuild it: skein up --build`,
      { summary, imageProblem: "not_pushed" },
    );
  }

  async #isServed(image: string, wanted: Abortable): Promise<boolean> {
    const signal = timeoutSignal(registryMs, wanted.signal);
    return await this.#parts.registries
      .pin(image, { isFresh: true, signal })
      .then(Boolean, () => false);
  }

  async #pull(image: string, wanted: Abortable): Promise<Brought> {
    const { own, registries } = this.#parts;
    const transfer = this.#begin(image, null, "pulling");
    await registries.pull(image, {
      ...wanted,
      onProgress: (progress) => Object.assign(transfer, progress),
    });
    const pulled = await own.find(image, wanted);
    if (pulled !== undefined) own.record(image, pulled, "pulled");
    return { name: image, bytes: 0 };
  }

  async #fetchFromAny(
    image: string,
    sources: readonly Holder[],
    wanted: Abortable,
  ): Promise<Brought> {
    const failures: string[] = [];
    for (const { machine } of sources.slice(0, maxSources)) {
      try {
        return await this.#fetch(image, machine, wanted);
      } catch (error) {
        wanted.signal.throwIfAborted();
        if (codeOf(error) === "engine_unreachable") throw error;
        failures.push(`from ${machine.name}: ${messageOf(error)}`);
      }
    }
    throw unavailable(
      image,
      `The image ${withoutPin(image)} did not transfer ${failures.join(" Nor ")}`,
    );
  }

  async #fetch(image: string, source: Machine, { signal }: Abortable): Promise<Brought> {
    const { own, peers, content, logger } = this.#parts;
    const transfer = this.#begin(image, source.name, "packing");
    const parcel = await peers.ask(source, { kind: "pack", image }, { signal });
    using held = new DisposableStack();
    held.use(content.hold(piecesOf(parcel).map(({ digest }) => digest)));
    const fitted = await own.fit(parcel, { signal });
    held.use(content.hold(fitted.parcel.layers.map(({ digest }) => digest)));
    transfer.step = "fetching";
    transfer.totalBytes = fitted.missing.reduce((sum, { size }) => sum + size, 0);
    for (const piece of fitted.missing) {
      const before = transfer.bytes;
      const onProgress = (bytes: number) => {
        transfer.bytes = before + bytes;
      };
      await content.fetch(piece, { from: [source.id], onProgress, signal });
    }
    transfer.step = "loading";
    const { name } = await own.load(image, fitted, { signal });
    logger.info({ image, from: source.name, bytes: transfer.bytes }, "image received");
    held.dispose();
    // The engine has the layers now. Blobs that cannot be dropped expire in an hour.
    void Promise.allSettled(fitted.missing.map(({ digest }) => content.drop(digest)));
    return { name, bytes: transfer.bytes };
  }

  #begin(image: string, from: string | null, step: string): ImageTransfer {
    const transfer = { image, node: ownName(this.#parts), from, step, bytes: 0, totalBytes: 0 };
    this.#transfers.set(image, transfer);
    return transfer;
  }
}

function otherPlatform(image: string, its: string, own: string): Error {
  const summary = `The image ${withoutPin(image)} is for ${its}, but this node is ${own}`;
  const remedy = "Set `platform` to the platform that the service should be built for and run on";
  return unavailable(image, `${summary}. ${remedy}.`, { summary, remedy, isNodeSpecific: true });
}

function unavailable(image: string, message: string, details: FailureDetails = {}): Error {
  return new RuntimeError("image_not_found", message, {
    reason: "image_unavailable",
    details: { image: withoutPin(image), ...details },
  });
}
