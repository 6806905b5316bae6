// Validates namespace and service names.

import { serviceNameRule, servicePattern } from "../spec/service-name.ts";

/** A namespace is a Compose project, and follows its naming rule. */
const namespaceName = /^[a-z0-9][a-z0-9_-]{0,62}$/;
const serviceName = new RegExp(servicePattern);

/** Maximum length of an invalid name quoted in an error. */
const maxQuotedLength = 80;

/** Returns an error message if the text is not a valid namespace name. */
export function validateNamespaceName(text: string): string | undefined {
  if (namespaceName.test(text)) return undefined;
  return `Invalid namespace name "${text.slice(0, maxQuotedLength)}": use at most 63 lower-case letters, digits, "-" and "_", starting with a letter or digit`;
}

/** Returns an error message if the text is not a valid service name. */
export function validateServiceName(text: string): string | undefined {
  if (serviceName.test(text)) return undefined;
  return `Invalid service name "${text.slice(0, maxQuotedLength)}": ${serviceNameRule}`;
}
