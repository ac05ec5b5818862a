/**
 * Returns an HTTP response for a client that has sent HTTP to the wrong port. `name` is the protocol of the port that
 * it reached.
 */
export function httpRefusal(name: string, httpPort: number): string {
  const body = `This is the ${name} port. The HTTP port is ${httpPort}.\n`;
  const head = ['HTTP/1.1 400 Bad Request', 'Content-Type: text/plain', `Content-Length: ${body.length}`];
  return `${head.join('\r\n')}\r\nCache-Control: no-cache\r\nConnection: close\r\n\r\n${body}`;
}
