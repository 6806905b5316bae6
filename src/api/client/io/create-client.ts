import { endpoints, loadContract } from "../../contract/io/route-index.ts";
import type { ApiTransport } from "../client.ts";
import { ApiClient } from "../client.ts";

/** Creates a client that validates each response against its route's schema. */
export function createApiClient(transport: ApiTransport): ApiClient {
  return new ApiClient(transport, { endpoints, loadContract });
}
