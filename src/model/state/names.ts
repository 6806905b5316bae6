import { serviceNameRule, servicePattern } from "../spec/service-name.ts";

/** What Compose lets a project be called: a namespace is one. */
const namespaceName = /^[a-z0-9][a-z0-9_-]{0,62}$/;
const serviceName = new RegExp(servicePattern);

/** Of a name that is wrong, a message shows so much. */
const maxShown = 80;

/** Why a text cannot be the name of a namespace; undefined when it can. */
export function namespaceProblem(text: string): string | undefined {
  if (namespaceName.test(text)) return undefined;
  return `"${text.slice(0, maxShown)}" cannot be a namespace: its name is at most 63 lower-case letters, digits, "-" and "_", and begins with a letter or a digit`;
}

/** Why a text cannot be the name of a service; undefined when it can. */
export function serviceNameProblem(text: string): string | undefined {
  if (serviceName.test(text)) return undefined;
  return `"${text.slice(0, maxShown)}" cannot be a service: ${serviceNameRule}`;
}
