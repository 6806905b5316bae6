/** As the Compose Specification names services; containers are named after them. */
export const servicePattern = "^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$";
export const serviceNameRule =
  "names are at most 63 letters, digits, `.`, `_` and `-`, of which the first is a letter or digit";

/** Of a cluster, and of a client's context for one. */
export const contextName = /^[A-Za-z0-9][\w.-]{0,62}$/;
export const contextNameRule =
  "at most 63 letters, digits, `_`, `.` and `-`, the first a letter or a digit";
