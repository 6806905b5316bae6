// Refuses the clients of unsupported releases. They cannot send the settings that they do not know,
// so their deploys would remove those, including the protection of volumes.

import { compareWithRelease, currentRelease, previousRelease } from "../../lib/releases.ts";
import { ApiError } from "../contract/problem.ts";

/**
 * Checks a request's `User-Agent` header. Other programs are served, also without that header.
 * @throws ApiError `invalid`: the one code that all releases print and never retry.
 */
export function checkClient(userAgent = ""): void {
  const release = userAgent === "skein" ? "0.2" : /^skein\/(\d+\.\d+)$/.exec(userAgent)?.[1];
  if (release === undefined || compareWithRelease(release, previousRelease) >= 0) return;
  throw new ApiError(
    "invalid",
    `This client is Skein ${release}, and the daemon serves only clients of ${previousRelease} or newer. Install Skein ${currentRelease} on this client. Nothing was changed.`,
  );
}
