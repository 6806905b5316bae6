import { withTimeout } from "../../../lib/async.ts";
import type { Clock } from "../../../lib/index.ts";
import { registryOf } from "../../../model/spec/images/registry-login.ts";
import { parseImageFingerprint, type ServiceSpec } from "../../../model/spec/index.ts";
import { admit } from "../../../model/state/admission/admit.ts";
import { Tenant } from "../../../model/state/admission/tenant.ts";
import { policiesFor } from "../../../model/state/automation/policy-scope.ts";
import { findValueSet, pullSecretsOf } from "../../../model/state/secrets/value-sets.ts";
import { type PinImage, type PinOptions, withPinnedImages } from "../../images/pin-images.ts";
import { findPullLogins } from "../../images/pull-secrets.ts";
import { type FindPlatformImages, withPlatformImages } from "../../images/resolve-platforms.ts";
import type { ValueSets } from "../../secrets/value-sets.ts";
import type { RequestContext } from "../resource.ts";

const registryTimeoutMs = 3_000;
const clusterTimeoutMs = 5_000;
const retryAfterMs = 60_000;
const maxFailures = 1_000;

export type PinnerDeps = {
  readonly clock: Pick<Clock, "now" | "sleep">;
  readonly pinImage: PinImage;
  readonly findPlatformImages?: FindPlatformImages;
  readonly valueSets: Pick<ValueSets, "read">;
};

/**
 * Pins images as `skein up` does. Clients send one object at a time, so a lookup that has failed is
 * not repeated for each. An image that is found nowhere keeps its tag.
 */
export class ImagePinner {
  readonly #deps: PinnerDeps;
  /** When a registry last timed out, or did not serve an image to a namespace. */
  readonly #failedAtMs = new Map<string, number>();

  constructor(deps: PinnerDeps) {
    this.#deps = deps;
  }

  async pin(spec: ServiceSpec, context: RequestContext): Promise<ServiceSpec> {
    const { view, caller, isDryRun, nowMs } = context;
    const { grant, signal } = caller;
    const command = { kind: "put_services", specs: [spec], nowMs } as const;
    // A policy judges the pinned image, also in a dry run.
    if (isDryRun && policiesFor(view.state, spec.namespace).length === 0) return spec;
    // A write that admission is going to refuse must not reach registries or others' images.
    if (grant.role !== "admin" && admit(new Tenant(grant, view.state), command)) return spec;
    const sets = pullSecretsOf(view.state, spec.namespace, spec.template).flatMap(
      (name) => findValueSet(view.state, name) ?? [],
    );
    const secrets = await Promise.all(
      sets.map((set) => this.#deps.valueSets.read(set, caller).catch(() => undefined)),
    );
    const loginsFor = (image: string) =>
      secrets.flatMap((each) => (each ? findPullLogins(each.values, image) : []));
    const pin: PinImage = async (image, options) => {
      // `Always` takes the newest copy, also if the running build came from another node.
      const running = options.policy === "always" ? undefined : options.running;
      const logins = loginsFor(image);
      return (
        (await this.#resolve(image, { ...options, running, logins }, context)) ?? options.running
      );
    };
    const pinned = await withPinnedImages([spec], view.state, { pin, isDryRun, signal });
    const [resolved = spec] = await withPlatformImages(pinned, view.state, {
      findPlatformImages: async (image, options) =>
        await this.#deps.findPlatformImages?.(image, { ...options, logins: loginsFor(image) }),
      warn: (notice) => context.findings.warn("", notice),
      isDryRun,
      signal,
    });
    return resolved;
  }

  async #resolve(image: string, options: PinOptions, { findings }: RequestContext) {
    const registry = registryOf(image);
    const lookup = `${options.namespace} ${image}`;
    const mayPull = options.policy !== "never";
    if (mayPull && !this.#hasFailed(registry) && !this.#hasFailed(lookup)) {
      const found = await this.#lookUp(image, options, registryTimeoutMs);
      if (found === undefined) this.#recordFailure(registry);
      else if (!found.pinned || parseImageFingerprint(found.pinned)) this.#recordFailure(lookup);
      if (found !== undefined) return found.pinned;
    }
    const copy = await this.#lookUp(image, { ...options, policy: "never" }, clusterTimeoutMs);
    if (copy?.pinned && mayPull && this.#hasFailed(registry))
      findings.warn(
        "",
        `${registry} did not respond in time, so a node's copy of ${image} is used`,
      );
    return copy?.pinned;
  }

  /** Returns undefined on an error or timeout. The pod's node then reports the problem. */
  async #lookUp(image: string, options: PinOptions, timeoutMs: number) {
    const { clock, pinImage } = this.#deps;
    try {
      return await withTimeout(clock, { timeoutMs, signal: options.signal }, async (signal) => ({
        pinned: await pinImage(image, { ...options, signal }),
      }));
    } catch {
      options.signal.throwIfAborted();
      return undefined;
    }
  }

  #hasFailed(key: string): boolean {
    return (
      Math.abs(this.#deps.clock.now() - (this.#failedAtMs.get(key) ?? Infinity)) < retryAfterMs
    );
  }

  #recordFailure(key: string): void {
    if (this.#failedAtMs.size >= maxFailures) this.#failedAtMs.clear();
    this.#failedAtMs.set(key, this.#deps.clock.now());
  }
}
