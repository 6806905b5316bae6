import { CodedError } from "../../lib/index.ts";

/** `usage`: what lies at a path cannot be delivered. `failed`: a node cannot put it in place. */
export class DeliveryError extends CodedError<"usage" | "failed"> {}
