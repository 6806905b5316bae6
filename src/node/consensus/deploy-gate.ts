// The step of `submit` that reviews what a user's change does to data and routes.
// See docs/design/security.md#policies-and-the-deploy-review.

import { type Abortable, Cell, whenCell } from "../../lib/index.ts";
import type { ClusterState, Command, Outcome } from "../../model/state/index.ts";
import { canHaveClasses } from "../../model/state/routes/route-classes.ts";
import { bringsTemplateOrStorage } from "./policy-gate.ts";

export type DeployVerdict = {
  readonly refusal?: Extract<Outcome, { readonly kind: "rejected" }>;
  readonly warnings: readonly string[];
  /** What protected volumes are promised. */
  readonly protection: readonly string[];
  /** Which running services stop before their successors start, and why. */
  readonly stopsFirst?: string;
};

type ReviewOptions = Abortable & {
  /** Decides which namespaces the verdict may mention. Empty for the daemon's own commands. */
  readonly author: string;
  /** Viewers will read the refusal, as that of a queued change. */
  readonly isPublic?: boolean;
};

export type DeployReview = (
  state: ClusterState,
  commands: readonly Command[],
  options: ReviewOptions & { readonly isDryRun: boolean },
) => Promise<DeployVerdict>;

export class DeployGate {
  readonly #state: { get(): ClusterState };
  readonly #attached = new Cell<DeployReview | undefined>(undefined);

  constructor(state: { get(): ClusterState }) {
    this.#state = state;
  }

  /** The review needs features that start later. Until then, users' deploys wait. */
  attach(review: DeployReview): void {
    this.#attached.set(review);
  }

  /** Calls `propose` unless the review refuses the command, and adds the findings to its outcome. */
  async admit(
    command: Command,
    propose: () => Promise<Outcome>,
    options: ReviewOptions,
  ): Promise<Outcome> {
    // Healing and autoscaling must not wait for a review that nobody reads.
    if (options.author === "" || !isDeploy(command)) return await propose();
    const verdict = await this.#review(this.#state.get(), [command], {
      ...options,
      isDryRun: false,
    });
    const outcome = verdict.refusal ?? (await propose());
    if (outcome.kind === "rejected") return outcome;
    const warnings = [...verdict.warnings, ...(outcome.warnings ?? [])];
    const { protection, stopsFirst } = verdict;
    return { ...outcome, warnings, protection, ...(stopsFirst !== undefined && { stopsFirst }) };
  }

  /** The verdict for a dry run of the commands, in order. */
  async preview(
    commands: readonly Command[],
    { author, signal }: ReviewOptions,
    state = this.#state.get(),
  ): Promise<DeployVerdict> {
    if (!commands.some(isDeploy)) return { warnings: [], protection: [] };
    return await this.#review(state, commands, { author, signal, isDryRun: true });
  }

  readonly #review: DeployReview = async (state, commands, options) => {
    let review = this.#attached.get();
    while (review === undefined) review = await whenCell(this.#attached, Boolean, options);
    return await review(state, commands, options);
  };
}

function isDeploy(command: Command): boolean {
  if (command.kind === "put_automation") return command.record.kind === "routeClass";
  // The paths of a deleted route go to a broader one, which may be open.
  if (command.kind === "delete_object")
    return ["HTTPRoute", "Ingress"].includes(command.object.kind);
  const record = command.kind === "put_object" ? command.record : undefined;
  if (canHaveClasses(record)) return true;
  return command.kind === "scale_service" || bringsTemplateOrStorage(command);
}
