// Checks services against a policy, including the rules that depend on their images.

import type { PolicyViolation } from "../../api/contract/workloads/policies.ts";
import { withTimeout } from "../../lib/async.ts";
import { type Abortable, type Clock, messageOf } from "../../lib/index.ts";
import { Semaphore } from "../../lib/semaphore.ts";
import { isPinned, type ServiceSpec, withoutPin } from "../../model/spec/index.ts";
import {
  findRuleViolations,
  imagesDecidingUser,
  nonRootRemedy,
} from "../../model/state/admission/policy-rules.ts";
import type { Automation } from "../../model/state/automation/automation.ts";
import { appliesTo } from "../../model/state/automation/policy-scope.ts";
import type { ClusterState } from "../../model/state/index.ts";
import type { ReadImageUser } from "../images/image-user.ts";
import type { CheckImages } from "./images/check-images.ts";

export type CheckDeps = {
  readonly clock: Clock;
  readonly checkImages: CheckImages;
  readonly readImageUser: ReadImageUser;
};

type Policy = Pick<Automation<"policy">, "name" | "spec">;
type Subject = {
  readonly state: ClusterState;
  readonly policy: Policy;
  readonly spec: ServiceSpec;
  readonly isDryRun?: boolean;
};
type Options = Abortable & { readonly waitMs: number };
type Problem = Pick<PolicyViolation, "rule" | "cause" | "remedy"> & Partial<PolicyViolation>;

/** How long a listing of all violations waits for pulls and scans. */
const listingWaitMs = 30_000;
/** Enough for a cached verdict. */
const minWaitMs = 1_000;
const maxConcurrentChecks = 16;

/** Applies only the rules that need no image. */
export function checkSettings(subject: Subject): PolicyViolation[] {
  return findRuleViolations(subject.policy.spec, subject).map((each) => toViolation(subject, each));
}

export async function checkService(
  deps: CheckDeps,
  subject: Subject,
  options: Options,
): Promise<PolicyViolation[]> {
  const { policy, spec } = subject;
  const { requiresNonRoot, signature, scanner } = policy.spec;
  const imageUsers = new Map<string, string>();
  const problems: Problem[] = [];
  // A dry run builds nothing, so it cannot tell whether the image will pass.
  const ifUnbuilt = (image: string) =>
    subject.isDryRun && mayBeUnbuilt(image, spec) ? { mode: "warn" as const } : {};
  for (const image of requiresNonRoot ? imagesDecidingUser(spec) : []) {
    try {
      imageUsers.set(image, await readUser(deps, image, spec, options));
    } catch (error) {
      options.signal.throwIfAborted();
      problems.push({
        rule: "non-root",
        isUndecided: true,
        cause: `the user of the image ${withoutPin(image)} is unknown (${messageOf(error)})`,
        remedy: nonRootRemedy(spec),
        ...ifUnbuilt(image),
      });
    }
  }
  const findings = signature || scanner ? await deps.checkImages(policy.name, spec, options) : [];
  for (const { check, outcome, image, cause, remedy } of findings) {
    const isUndecided = outcome === "unavailable";
    problems.push({
      rule: check,
      isUndecided,
      cause: `the image ${withoutPin(image)} has not passed the ${check} check: ${cause}`,
      remedy,
      ...(check === "scanner" && ifUnbuilt(image)),
    });
  }
  return [...findRuleViolations(policy.spec, { ...subject, imageUsers }), ...problems].map((each) =>
    toViolation(subject, each),
  );
}

/** Checks the deployed services, or those of one namespace. */
export async function checkDeployed(
  deps: CheckDeps,
  state: ClusterState,
  policies: readonly Policy[],
  { namespace, signal }: Abortable & { readonly namespace?: string | undefined },
): Promise<PolicyViolation[]> {
  const untilMs = deps.clock.monotonic() + listingWaitMs;
  const permits = new Semaphore(maxConcurrentChecks);
  const checks = [...state.services.values()]
    .filter(({ spec }) => spec.namespace === (namespace ?? spec.namespace))
    .flatMap(({ spec }) =>
      policies
        .filter((each) => appliesTo(each.spec, spec.namespace))
        .map(async (policy) => {
          using _permit = await permits.acquire({ signal });
          const waitMs = Math.max(minWaitMs, Math.round(untilMs - deps.clock.monotonic()));
          return await checkService(deps, { state, policy, spec }, { signal, waitMs });
        }),
    );
  return (await Promise.all(checks)).flat();
}

async function readUser(
  { clock, readImageUser }: CheckDeps,
  image: string,
  spec: ServiceSpec,
  { waitMs, signal }: Options,
) {
  if (!isPinned(image)) throw new Error("it is not pinned to a digest");
  const reason = new Error("the pull takes too long");
  return await withTimeout(clock, { timeoutMs: waitMs, signal, reason }, (limited) =>
    readImageUser(image, { pullsFor: spec, signal: limited }),
  );
}

function mayBeUnbuilt(image: string, { owner }: ServiceSpec): boolean {
  return owner === undefined && !isPinned(image) && !image.startsWith("/");
}

function toViolation(
  { policy, spec: { namespace, name } }: Subject,
  problem: Problem,
): PolicyViolation {
  const object = { kind: "service", namespace, name };
  return { policy: policy.name, mode: policy.spec.mode, object, isUndecided: false, ...problem };
}
