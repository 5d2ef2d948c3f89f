/**
 * Tells the server which lines send commands to Redis. Its protocol has no headers, so a command without a reply comes
 * before them.
 */
import net from 'node:net';
import type { Caller } from '../../serve/sender.ts';
import { CALLER_COMMAND, writeCaller } from '../../serve/sender.ts';

/** How a command begins. Clients may send its further parts by themselves. */
const START = /^\*\d+\r\n\$\d+\r\n/;
const START_LENGTH_MAX = 40;

function startsCommand(bytes: unknown): boolean {
  if (Buffer.isBuffer(bytes)) return START.test(bytes.toString('latin1', 0, START_LENGTH_MAX));
  return typeof bytes === 'string' && START.test(bytes);
}

type Write = (this: net.Socket, ...given: unknown[]) => boolean;

/** @param portOf The port of the server that shall be told; `null` for none. */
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
