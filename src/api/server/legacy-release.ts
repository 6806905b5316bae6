// Recognizes the clients of earlier releases, whose requests and responses need adapting.

import {
  type FrozenRelease,
  frozenRelease,
  frozenReleases,
} from "../../model/spec/releases/frozen-releases.ts";
import { userAgent } from "../contract/http.ts";

/** Takes the request's `User-Agent` header. */
export function findLegacyRelease(header: string | undefined): FrozenRelease | undefined {
  if (header === userAgent) return undefined;
  if (header === undefined) return frozenRelease("0.1");
  if (header === "skein") return frozenRelease("0.2");
  return frozenReleases.find(({ name }) => header === `skein/${name}`);
}
