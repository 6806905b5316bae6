import type { ErrorFields } from "../codes.ts";

const addressTaken =
  /^(?<summary>Service (?<service>\S+) cannot have .*: service (?:(?<owner>\S+)|.*) has it)\. (?<remedy>[^,]+)/;

/** The reason of an API error that a daemon sent without one. */
export function parseLegacyError(code: string, message: string): ErrorFields {
  switch (code) {
    case "not_found":
      return message.endsWith(" in this API.") ? { reason: "unknown_route" } : {};
    case "invalid":
      return /^(?:kind|role): |Unrecognized key/m.test(message) ? { reason: "unknown_field" } : {};
    case "conflict":
      return message.endsWith(" runs already.") ? { reason: "revision_current" } : {};
    case "port_taken": {
      const groups = addressTaken.exec(message)?.groups;
      return groups ? { reason: "address_taken", details: { ...groups } } : {};
    }
    default:
      return {};
  }
}
