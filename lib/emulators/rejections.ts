/** The responses with which the servers reject a connection from another user of the machine. */

const MESSAGE =
  'Ringlet accepts connections only from the user who started it and from root. To accept all users of this machine, pass `--host 127.0.0.1` to `ringlet serve` or `ringlet start`, or that `host` to serve().';

export const redisRejection: string = `-DENIED ${MESSAGE}\r\n`;

export const dynamoRejection: string = httpRejection({
  __type: 'com.amazon.coral.service#AccessDeniedException',
  message: MESSAGE,
});

/** Returns a complete HTTP response with the status 403 and a JSON body. */
export function httpRejection(body: object): string {
  const text = `${JSON.stringify(body)}\n`;
  const headers = `content-type: application/json\r\ncontent-length: ${Buffer.byteLength(text)}\r\nconnection: close`;
  return `HTTP/1.1 403 Forbidden\r\n${headers}\r\n\r\n${text}`;
}
