// The leader's controller that records which deployed images may run as root.

import { filterChanges } from "../../lib/cell.ts";
import { type Abortable, startController } from "../../lib/index.ts";
import { isNonRootUser } from "../../model/spec/non-root.ts";
import { imagesDecidingUser } from "../../model/state/admission/policy-rules.ts";
import type { Automation } from "../../model/state/automation/automation.ts";
import { appliesTo } from "../../model/state/automation/policy-scope.ts";
import { automationsOf, toUpdateCommand } from "../../model/state/automation/records.ts";
import { type ClusterState, sameValue } from "../../model/state/index.ts";
import type { NodeContext } from "../../node/context.ts";
import type { CheckDeps } from "./check-service.ts";

type Deps = Pick<NodeContext, "state" | "submit" | "clock" | "logger"> &
  Pick<CheckDeps, "readImageUser">;

const maxRecorded = 500;
const maxUserLength = 64;
const delayMs = 1_000;
/** For an image that no node has yet. */
const retryMs = 30_000;

export function startImageUserRecorder(deps: Deps): AsyncDisposable {
  const { state, submit, clock, logger } = deps;
  let seen = state.get();
  let users: ReadonlyMap<string, string> = new Map();
  const reconcile = async (options: Abortable) => {
    seen = state.get();
    const policies = automationsOf(seen, "policy");
    const images = new Set(policies.flatMap((policy) => listImages(seen, policy)));
    const known = new Map([
      ...policies.flatMap(({ status }) => status?.imageUsers ?? []),
      ...users,
    ]);
    users = await readUsers(deps, images, known, options);
    if (users.size < images.size) controller.wakeAfter(retryMs);
    for (const policy of policies) {
      const own = new Set(listImages(seen, policy));
      const imageUsers = [...users]
        .filter(([image, user]) => own.has(image) && !isNonRootUser(user))
        .slice(0, maxRecorded);
      if (sameValue(imageUsers, policy.status?.imageUsers ?? [])) continue;
      const status = { scannedAtMs: 0, passed: [], findings: [], ...policy.status, imageUsers };
      // If the record has changed meanwhile, that change causes another pass.
      await submit(toUpdateCommand(policy, { status }), options);
    }
  };
  const hasChanged = () =>
    state.get().services !== seen.services ||
    automationsOf(state.get(), "policy") !== automationsOf(seen, "policy");
  const controller = startController({
    watch: [filterChanges([state], hasChanged)],
    reconcile,
    delayMs,
    retryMaxMs: retryMs,
    failureMessage: "cannot record the users of images",
    clock,
    logger,
  });
  return controller;
}

function listImages(
  { services }: ClusterState,
  { spec: policy }: Automation<"policy">,
): readonly string[] {
  if (!policy.requiresNonRoot) return [];
  return [...services.values()].flatMap(({ spec }) =>
    appliesTo(policy, spec.namespace) ? [...imagesDecidingUser(spec)] : [],
  );
}

async function readUsers(
  { readImageUser }: Deps,
  images: ReadonlySet<string>,
  known: ReadonlyMap<string, string>,
  options: Abortable,
) {
  const users = new Map<string, string>();
  for (const image of [...images].sort()) {
    const user = known.get(image) ?? (await readImageUser(image, options).catch(() => undefined));
    options.signal.throwIfAborted();
    if (user !== undefined) users.set(image, user.slice(0, maxUserLength));
  }
  return users;
}
