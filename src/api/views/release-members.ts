import type { Release } from "../../model/state/releases/release-record.ts";

/** Separates the services that a release changes from those that it removes if it succeeds. */
export function splitMembers({ members, formerMembers = [], removed = [] }: Release) {
  const { orphans = [], changed = [] } = Object.groupBy(members, ({ settings }) =>
    settings?.awaitsRemoval ? "orphans" : "changed",
  );
  const { gone = [], former = [] } = Object.groupBy(formerMembers, ({ isRemoved }) =>
    isRemoved ? "gone" : "former",
  );
  const names = [...orphans, ...gone].map(({ name }) => name);
  return { changed, former, orphans, removed: [...removed, ...names] };
}
