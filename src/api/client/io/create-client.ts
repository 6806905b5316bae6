import { endpoints, loadContract } from "../../contract/io/route-index.ts";
import type { RouteName, RouteResponse } from "../../contract/routes.ts";
import type { ApiTransport } from "../client.ts";
import { ApiClient } from "../client.ts";

/** Creates a client that validates each response against its route's schema. */
export function createApiClient(transport: ApiTransport): ApiClient {
  return new ApiClient(transport, { endpoints, loadContract: loadDecoder });
}

/** Validates a response, and adds the reason codes that an older daemon does not send. */
async function loadDecoder(name: RouteName) {
  const [{ response }, { upgradeResponse }] = await Promise.all([
    loadContract(name),
    import("../upgrade-response.ts"),
  ]);
  const parse = (...input: Parameters<typeof response.parse>) =>
    upgradeResponse(name, response.parse(...input) as RouteResponse<RouteName>);
  return { response: { parse } };
}
