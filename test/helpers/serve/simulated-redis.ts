/** Redis connections on a simulated cluster, for tests that need neither threads nor a port. */
import { Duplex } from 'node:stream';
import { setImmediate } from 'node:timers/promises';
import { noFaults } from '../../../lib/emulators/faults.ts';
import { MemoryBudget } from '../../../lib/emulators/memory-budget.ts';
import { Connection, type ServerState } from '../../../lib/emulators/redis/connection.ts';
import { Keyspace } from '../../../lib/emulators/redis/keyspace.ts';
import { PubSub } from '../../../lib/emulators/redis/pub-sub.ts';
import { Cursors } from '../../../lib/emulators/redis/scan-cursors.ts';
import { openSmallCluster } from '../cluster/interruptions.ts';

/**
 * The number of event loop iterations that a connection needs to send its replies and start the
 * next commands.
 */
const ROUND_COUNT = 3;

export function openSimulatedRedis() {
  const cluster = openSmallCluster();
  const memory = new MemoryBudget();
  const pubSub = new PubSub();
  const keyspace = new Keyspace(cluster as never, 'redis', { memory, pubSub });
  const totals = { total_connections_received: 0, total_commands_processed: 0 };
  const shared = { cursors: new Cursors(), clients: new Set<never>(), faults: noFaults };
  const state: ServerState = { ...shared, keyspace, memory, pubSub, totals };
  let writeCount = 0;

  /** Runs until both the cluster and all connections are idle. */
  const rest = async () => {
    for (let restCount = 0; restCount < ROUND_COUNT; ) {
      const before = writeCount + cluster.step;
      await setImmediate();
      await cluster.runUntilQuiet();
      restCount = writeCount + cluster.step === before ? restCount + 1 : 0;
    }
  };

  const connect = () => {
    let replies = '';
    let isReading = true;
    let takeChunk = () => {};
    const socket = new Duplex({
      read() {},
      write(chunk: Buffer, _encoding, done) {
        writeCount++;
        replies += chunk.toString('latin1');
        if (isReading) done();
        else takeChunk = done;
      },
    });
    new Connection(Object.assign(socket, { setNoDelay() {} }) as never, state);
    const send = (...commands: string[]) => socket.push(commands.map(requestOf).join(''));
    return {
      socket,
      send,
      /**
       * Sends commands, and returns all replies since the last call, with line breaks replaced by
       * spaces.
       */
      async ask(...commands: string[]): Promise<string> {
        if (commands.length > 0) send(...commands);
        await rest();
        const text = replies.replaceAll('\r\n', ' ').trimEnd();
        replies = '';
        return text;
      },
      setReading(isOn: boolean): void {
        isReading = isOn;
        if (isOn) takeChunk();
      },
    };
  };
  return { ...state, cluster, connect, rest };
}

/** Encodes a command, given as space-separated words, in RESP. */
function requestOf(command: string): string {
  const words = command.split(' ');
  return `*${words.length}\r\n${words.map((word) => `$${word.length}\r\n${word}\r\n`).join('')}`;
}
