/** `deploy/web`, as kubectl names what is a service or a task here. */
export const withKind =
  /^(deployments?|deploy|statefulsets?|sts|daemonsets?|ds|services?|svc|pods?|po|jobs?|cronjobs?)(?:\.apps|\.batch)?\/([^/]+)$/;
