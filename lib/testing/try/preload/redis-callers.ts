/**
 * Reports the call sites of Redis commands to the server. The Redis protocol has no headers, so
 * each write of commands is preceded by an extra command that carries the call sites and gets no
 * reply.
 */
import net from 'node:net';
import type { Caller } from '../../../emulators/sender.ts';
import { CALLER_COMMAND, writeCaller } from '../../../emulators/sender.ts';

/**
 * Matches the start of a RESP command. A client may send the rest of the command in separate
 * writes.
 */
const START = /^\*\d+\r\n\$\d+\r\n/;
const START_LENGTH_MAX = 40;

function startsCommand(bytes: unknown): boolean {
  if (Buffer.isBuffer(bytes)) return START.test(bytes.toString('latin1', 0, START_LENGTH_MAX));
  return typeof bytes === 'string' && START.test(bytes);
}

type Write = (this: net.Socket, ...given: unknown[]) => boolean;

/**
 * Patches sockets so that commands to the test server are preceded by their caller.
 * @param portOf Returns the port of the server's Redis protocol, or `null` if there is none.
 */
export function hookRedis(portOf: () => number | null, capture: () => Caller): void {
  const { prototype } = net.Socket as unknown as { prototype: { write: Write } };
  const { write } = prototype;
  prototype.write = function (...given) {
    const [bytes] = given;
    if (startsCommand(bytes) && this.remotePort !== undefined && this.remotePort === portOf()) {
      const caller = writeCaller(capture());
      const words = [CALLER_COMMAND, caller].map((word) => `$${word.length}\r\n${word}\r\n`);
      write.call(this, `*2\r\n${words.join('')}`);
    }
    return write.apply(this, given);
  };
}
