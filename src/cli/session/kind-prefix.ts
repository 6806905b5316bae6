/** Matches kubectl's `KIND/NAME` for services and tasks, such as `deploy/web`. */
export const kindPrefixPattern =
  /^(deployments?|deploy|statefulsets?|sts|daemonsets?|ds|services?|svc|pods?|po|jobs?|cronjobs?)(?:\.apps|\.batch)?\/([^/]+)$/;
