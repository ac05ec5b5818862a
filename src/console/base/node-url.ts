/** Returns a URL of the node, which a proxy may serve under a path. */
export function nodeUrl(path: string) {
  return location.origin + location.pathname.replace(/\/[^/]*$/, '') + path;
}
