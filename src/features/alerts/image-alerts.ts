// Raises alerts for the findings of the leader's image rescans, and for its failing checks of tags.

import { pluralize, serviceKey } from "../../lib/index.ts";
import { withoutPin } from "../../model/spec/index.ts";
import type { ScanStatus } from "../../model/state/automation/image-checks.ts";
import { listFollowedImages } from "../../model/state/automation/newer-images.ts";
import { automationsOf, findAutomation } from "../../model/state/automation/records.ts";
import { doctorAction } from "./actions.ts";
import { type AlertCandidate, clusterSubject, serviceSubject } from "./alert.ts";
import { type AlertContext, type EvaluatedService, quoteError } from "./context.ts";

const warning = { severity: "warning", tasks: 0, sinceMs: undefined } as const;

export function detectImageAlerts(context: AlertContext): readonly AlertCandidate[] {
  return automationsOf(context.state, "policy").flatMap(({ name, status }) => [
    ...describeFindings(context, name, status?.findings ?? []),
  ]);
}

function* describeFindings(
  context: AlertContext,
  policy: string,
  findings: ScanStatus["findings"],
): Iterable<AlertCandidate> {
  const { denied = [], unavailable = [] } = Object.groupBy(findings, ({ outcome }) => outcome);
  for (const { check, image, cause, remedy, namespace, services } of denied) {
    for (const key of services.map((name) => serviceKey(namespace, name))) {
      if (!context.state.services.has(key)) continue;
      yield {
        ...serviceSubject(key, "image_denied", `${policy}:${check}`),
        ...warning,
        cause: `The image ${withoutPin(image)} fails the ${check} check of the policy ${policy}${quoteError(context, cause)}.`,
        remedy,
        actions: [],
      };
    }
  }
  // An outage is one alert, however many images it affects.
  for (const [check, all] of Map.groupBy(unavailable, (each) => each.check)) {
    const [first] = all;
    if (first === undefined) continue;
    const example = context.audience ? "" : ` (${withoutPin(first.image)}: ${first.cause})`;
    yield {
      ...clusterSubject("image_check_failed", `${policy}:${check}`),
      ...warning,
      cause: `The ${check} check of the policy ${policy} has no verdict on ${pluralize(all.length, "image")}${example}.`,
      remedy: first.remedy,
      actions: [doctorAction()],
    };
  }
}

/** With the backoff between them, these outlast a registry's short outage. */
const maxQuietFailures = 2;

export function detectFailingUpdateChecks(
  { state }: AlertContext,
  { key, service }: EvaluatedService,
): readonly AlertCandidate[] {
  if (!service.spec.autoUpdate) return [];
  const tags = findAutomation(state, "imageUpdates", service.spec.namespace)?.status?.tags ?? [];
  const followed = listFollowedImages(state, service).filter((each) => each.updateIntervalMs);
  const failing = tags.find(
    ({ tag, failures = 0 }) =>
      failures > maxQuietFailures && followed.some((each) => each.tag === tag),
  );
  if (failing === undefined) return [];
  return [
    {
      ...serviceSubject(key, "update_check_failed"),
      ...warning,
      cause: `The checks for a newer ${failing.tag} keep failing, so it is not updated automatically.`,
      remedy: "Check the registry and its login. The log of the leader's daemon has the error.",
      actions: [],
    },
  ];
}
