// Refuses the clients of unsupported releases. They cannot send the settings that they do not know,
// so their deploys would remove those, including the protection of volumes.

import { compareWithRelease, currentRelease, previousRelease } from "../../lib/releases.ts";
import { ApiError } from "../contract/problem.ts";
import type { RouteName } from "../contract/routes.ts";

const remedy = `Install Skein ${currentRelease} on this client. Nothing was changed.`;

/**
 * Checks a request's `User-Agent` header. The oldest clients send none, or no version in it.
 * @throws ApiError `invalid`: the one code that all of those clients print and never retry.
 */
export function checkClient(userAgent: string | undefined, route: RouteName | undefined): void {
  if (userAgent === undefined) {
    // Health checks often send no headers, and the status holds no settings.
    if (route === "status") return;
    throw new ApiError(
      "invalid",
      `This request has no User-Agent header, like those of Skein 0.1, which this daemon no longer serves. ${remedy} Other programs must send their name in that header.`,
    );
  }
  const release = userAgent === "skein" ? "0.2" : /^skein\/(\d+\.\d+)$/.exec(userAgent)?.[1];
  if (release === undefined || compareWithRelease(release, previousRelease) >= 0) return;
  throw new ApiError(
    "invalid",
    `This client is Skein ${release}, and the daemon serves only clients of ${previousRelease} or newer. ${remedy}`,
  );
}
