// Carries out the promotion of a project or of one service, as one release of the target.

import { versionPrecondition } from "../../api/contract/common/expected-versions.ts";
import { ApiError } from "../../api/contract/problem.ts";
import type { RouteResponse } from "../../api/contract/routes.ts";
import type { CallerContext } from "../../api/server/handler.ts";
import { diffService } from "../../api/views/changes.ts";
import { type PromotionRequest, planPromotion } from "../../api/views/promotion-plan.ts";
import { isPinned } from "../../model/spec/index.ts";
import { type Command, pinValueVersions, serviceKeyOf } from "../../model/state/index.ts";
import { releasesOf } from "../../model/state/releases/release.ts";
import { withUndeclaredProtection } from "../../model/state/volumes/recorded-settings.ts";
import { refuseSharedDirectory } from "../takeover/check-promotion.ts";
import { describeRedeploys } from "./redeploys.ts";
import { type ReleaseDeps, submitRelease } from "./submit-release.ts";

type Promotion = PromotionRequest & {
  readonly dryRun: boolean;
  readonly version?: number | undefined;
};

export async function promote(
  deps: ReleaseDeps,
  promotion: Promotion,
  caller: CallerContext,
): Promise<RouteResponse<"promoteProject">> {
  const { from, to, name, dryRun, version } = promotion;
  const { state } = deps.facts();
  const { specs: promoted, ...plan } = planPromotion(state, promotion);
  if (promoted.length === 0) {
    const message = `Nothing to promote: "${from}" and "${to}" have no service in common. Check both names, or deploy the project there once: skein up -n ${to}`;
    throw new ApiError("not_found", message);
  }
  if (version !== undefined && version !== plan.version) {
    const subject = name === undefined ? `${from} or ${to}` : `${from}/${name}`;
    const message = `${subject} has changed since the plan was shown. Run the command again.`;
    throw new ApiError("conflict", message);
  }
  for (const spec of promoted) refuseSharedDirectory(state, from, spec);
  const specs = promoted.map((spec) =>
    pinValueVersions(state, spec.hook ? spec : withUndeclaredProtection(state, spec)),
  );
  const diffs = specs.map((spec) => diffService(state.services.get(serviceKeyOf(spec)), spec));
  const last = releasesOf(state, from).at(-1);
  const commit = name === undefined && last?.outcome === "succeeded" ? last.commit : undefined;
  const versions = specs
    .map(serviceKeyOf)
    .map((key) => [key, state.services.get(key)?.version ?? 0]);
  const command: Command = {
    kind: "put_services",
    specs,
    release: { promotedFrom: from, ...(commit && { commit }) },
    // The specs repeat the target's own settings, which must not undo a concurrent change.
    ...versionPrecondition(Object.fromEntries(versions)),
    nowMs: deps.clock.now(),
  };
  const changes = describeRedeploys(state, diffs, specs);
  const images = specs.map(({ name, template: { image } }) => ({
    name,
    image,
    isPinned: isPinned(image),
  }));
  const applied = await submitRelease(deps, { namespace: to, command, changes, dryRun }, caller);
  return { ...applied, ...plan, images };
}
