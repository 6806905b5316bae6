// Finds the relative paths in which the members of a store keep their data.

import { isLocalMount, type Manifest, mountsOf, withoutPin } from "../../../model/spec/index.ts";
import { mayBeMember } from "../../../model/state/volumes/store-candidate.ts";

/**
 * The scheduler's rule needs the final mounts and images. Here the paths are still relative, and
 * nothing is built, so equal builds stand for equal images.
 */
export function findMemberPaths({ services, builds = [] }: Manifest): ReadonlySet<string> {
  const uses = services.filter(mayBeMember).flatMap(({ template }) => {
    const build = builds.find(({ image }) => image === template.image);
    const image = build === undefined ? withoutPin(template.image) : build.keys;
    return mountsOf(template)
      .filter((mount) => isLocalMount(mount) && !mount.readOnly)
      .map(({ source = "", target }) => ({ source, store: JSON.stringify([image, target]) }));
  });
  const paths = new Set<string>();
  for (const members of Map.groupBy(uses, ({ store }) => store).values()) {
    const sources = new Set(members.map(({ source }) => source));
    if (sources.size > 1) for (const source of sources) paths.add(source);
  }
  return paths;
}
