/** Valid service names, as in the Compose Specification. Container names are derived from them. */
export const servicePattern = "^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$";
export const serviceNameRule =
  "a name must have at most 63 letters, digits, `.`, `_` and `-`, and start with a letter or digit";

/** Valid names of clusters and client contexts. */
export const contextNamePattern = /^[A-Za-z0-9][\w.-]{0,62}$/;
export const contextNameRule =
  "at most 63 letters, digits, `_`, `.` and `-`, starting with a letter or digit";
