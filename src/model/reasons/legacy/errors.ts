// Derives reason codes from the API error messages of 0.1 and 0.2 daemons.

import type { ErrorFields } from "../codes.ts";

const addressTaken =
  /^(?<summary>Service (?<service>\S+) cannot have .*: service (?:(?<owner>\S+)|.*) has it)\. (?<remedy>[^,]+)/;

/** The remedy for a refused token in 0.2. `apply` uses it too, and clients recognize it. */
export const legacyAdminRemedy =
  "Set SKEIN_TOKEN to one of the least ROLE that you need (viewer, deploy or admin), made on a member with: skein token create --role ROLE";

const remoteCommand =
  /(?<=(?:on a member with|on another one, and run|so that less is lost): )skein [^,.\n]+/g;

/** Puts backticks around the commands that an older daemon means for another node. */
export function markRemoteCommands(message: string): string {
  return message.replace(remoteCommand, "`$&`");
}

/** The message and fields of an API error that a daemon sent without a reason. */
export function parseLegacyError(
  code: string,
  message: string,
): ErrorFields & { readonly message: string } {
  return { ...parseFields(code, message), message: markRemoteCommands(message) };
}

function parseFields(code: string, message: string): ErrorFields {
  switch (code) {
    case "not_found":
      return message.endsWith(" in this API.") ? { reason: "unknown_route" } : {};
    case "invalid":
      return /^(?:kind|role): |Unrecognized key/m.test(message) ? { reason: "unknown_field" } : {};
    case "unauthorized": {
      const summary = message.replace(` ${legacyAdminRemedy}`, "");
      return summary === message ? {} : { reason: "token_refused", details: { summary } };
    }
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
