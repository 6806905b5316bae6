// Follows the conversion of volumes into pools, which a rollout waits for.

import type { ServiceView } from "../../api/contract/index.ts";
import type { ProtectedVolumeView } from "../../api/contract/storage/replication.ts";
import type { RolloutContext } from "./context.ts";
import { ServiceError } from "./errors.ts";

const pollMs = 1_000;
/** The leader begins a conversion at once, unless something prevents it. */
const beginWithinMs = 30_000;

type ConversionState = "done" | "pending" | "converting";

export class ConversionWatch {
  readonly #context: RolloutContext;
  readonly #note: (service: string, text: string) => void;
  readonly #shown = new Map<string, string>();
  readonly #pendingSince = new Map<string, number>();
  #volumes: readonly ProtectedVolumeView[] = [];
  #polledAt = Number.NEGATIVE_INFINITY;

  constructor(context: RolloutContext, note: (service: string, text: string) => void) {
    this.#context = context;
    this.#note = note;
  }

  /** @throws ServiceError if a conversion has failed or does not begin. */
  async check(services: readonly ServiceView[]): Promise<ConversionState> {
    const { client, signal, now } = this.#context;
    const settings = services.flatMap(({ spec }) => Object.values(spec.volumes ?? {}));
    if (!settings.some(({ replication }) => replication)) return "done";
    if (now() - this.#polledAt >= pollMs) {
      this.#polledAt = now();
      this.#volumes = await client.call("listProtectedVolumes", { signal });
    }
    const states = services.flatMap(({ namespace, name }) =>
      this.#volumes
        .filter((volume) => volume.services.includes(`${namespace}/${name}`))
        .map((volume) => this.#checkVolume(name, volume)),
    );
    return (["converting", "pending"] as const).find((each) => states.includes(each)) ?? "done";
  }

  #checkVolume(service: string, volume: ProtectedVolumeView): ConversionState {
    const { name, state, primary, cause, message } = volume;
    if (state === "converting") {
      this.#pendingSince.delete(name);
      this.#show(service, name, `moving volume ${name} into a pool on ${primary}`);
      return state;
    }
    if (state === "seeding")
      this.#show(service, name, `volume ${name} cannot fail over until its first copy is complete`);
    // A volume without a node waits for a task, and the rollout reports why there is none.
    if (state !== "pending" || primary === null) return "done";
    const now = this.#context.now();
    const isOverdue = now - this.#pendingSince.getOrInsert(name, now) >= beginWithinMs;
    // A failure from before this wait may be retried in time.
    if (!isOverdue && !(message !== undefined && this.#shown.has(name))) return state;
    throw new ServiceError(
      service,
      "failed",
      `Volume ${name} has no copies or snapshots: ${cause}.${message ? ` ${message}` : ""}\nIts data is unchanged, and the cluster keeps trying. See: skein status`,
    );
  }

  #show(service: string, volume: string, text: string): void {
    if (this.#shown.get(volume) !== text) this.#note(service, text);
    this.#shown.set(volume, text);
  }
}
