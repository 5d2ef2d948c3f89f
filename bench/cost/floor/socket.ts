/**
 * The socket through which other processes call the floor. All messages of one event-loop round are
 * sent as one line of JSON.
 */
import { once } from 'node:events';
import net from 'node:net';
import type { FloorStore } from './store.ts';

type Request = readonly [id: number, method: keyof FloorStore, ...values: unknown[]];
type Response = readonly [id: number, result: unknown];

export async function serveStore(store: FloorStore, socketPath: string): Promise<void> {
  const server = net.createServer((socket) => {
    const send = openChannel<Request, Response>(socket, async ([id, method, ...values]) => {
      send([id, await Reflect.apply(store[method], store, values)]);
    });
  });
  await once(server.listen(socketPath), 'listening');
}

export async function connectToStore(socketPath: string): Promise<FloorStore> {
  const socket = net.connect(socketPath);
  await once(socket, 'connect');
  const pending = new Map<number, (result: unknown) => void>();
  let lastId = 0;
  const send = openChannel<Response, Request>(socket, ([id, result]) => {
    pending.get(id)!(result);
    pending.delete(id);
  });
  const remote =
    <Result>(method: keyof FloorStore) =>
    (...values: unknown[]) =>
      new Promise<Result>((resolve) => {
        pending.set(++lastId, resolve as (result: unknown) => void);
        send([lastId, method, ...values]);
      });
  return {
    get: remote<string | null>('get'),
    set: remote('set'),
    addJob: remote('addJob'),
    nextJob: remote('nextJob'),
    countItems: remote<number>('countItems'),
  };
}

/** Passes each incoming message to `receive`, and returns the function that sends a message. */
function openChannel<Incoming, Outgoing>(
  socket: net.Socket,
  receive: (message: Incoming) => void,
): (message: Outgoing) => void {
  let partialLine = '';
  socket.setEncoding('latin1').on('data', (text: string) => {
    const lines = (partialLine + text).split('\n');
    partialLine = lines.pop()!;
    for (const line of lines) for (const message of JSON.parse(line)) receive(message);
  });
  const outgoing: Outgoing[] = [];
  const flush = () => socket.write(`${JSON.stringify(outgoing.splice(0))}\n`, 'latin1');
  return (message) => {
    if (outgoing.push(message) === 1) setImmediate(flush);
  };
}
