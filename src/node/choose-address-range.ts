// Chooses the service address range of a new cluster, which cannot be changed later.

import { defaultAddressRange, parseCidr } from "../model/state/index.ts";
import { findRangeConflict } from "../proxy/discovery/host-routes.ts";
import { readAllRoutes } from "../proxy/discovery/io/local-range.ts";
import { type Settings, SettingsError } from "./settings.ts";

/** The halves of the default. A private range could be in use behind the default gateway. */
const candidates = ["198.18.0.0/16", "198.19.0.0/16"];

/**
 * Returns a range that no routing table of this host uses, or undefined for the default.
 * @throws SettingsError if the configured range, or every candidate, is in use.
 */
export async function chooseAddressRange(
  { addressRange, names }: Pick<Settings, "addressRange" | "names">,
  readRoutes = readAllRoutes,
): Promise<string | undefined> {
  if (names === "off") return addressRange;
  const routes = await readRoutes();
  const findConflict = (range: string) => findRangeConflict(routes, parseCidr(range));
  const preferred = addressRange ?? defaultAddressRange;
  const conflict = findConflict(preferred);
  if (conflict === undefined) return addressRange;
  const free = addressRange === undefined && candidates.find((range) => !findConflict(range));
  if (free) return free;
  throw new SettingsError(
    "usage",
    `Cannot create a cluster: the service address range ${preferred} overlaps ${conflict}. Set --address-range to a range from /8 to /22 that your networks do not use.`,
  );
}
