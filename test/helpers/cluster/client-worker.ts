/** Controls application worker threads that each have a client of the cluster. */
import { once } from 'node:events';
import { type MessagePort, Worker } from 'node:worker_threads';
import type { ClientAnswer, ClientCommand } from './cluster-client-worker.ts';

/** The parent's handle to a worker thread that runs `cluster-client-worker.ts`. */
export class ClientWorker {
  private readonly worker = new Worker(new URL('./cluster-client-worker.ts', import.meta.url));
  private readonly waiting = new Map<number, (answer: ClientAnswer) => void>();
  private nextId = 0;

  constructor(t: { teardown(work: () => Promise<unknown>): void }) {
    this.worker.on('message', (answer: ClientAnswer) => this.waiting.get(answer.id)!(answer));
    t.teardown(() => this.worker.terminate());
  }

  send(command: ClientCommand, ports: MessagePort[] = []): Promise<ClientAnswer> {
    const id = this.nextId++;
    this.worker.postMessage({ id, command }, ports);
    return new Promise((resolve) => {
      this.waiting.set(id, resolve);
    });
  }

  async connect(port: MessagePort): Promise<string> {
    return (await this.send({ do: 'connect', port }, [port])).outcome;
  }

  async put(key: string, value: string, w = 2): Promise<string> {
    return (await this.send({ do: 'put', key, value, w })).outcome;
  }

  async get(key: string): Promise<readonly string[]> {
    return (await this.send({ do: 'get', key })).siblings;
  }

  /** Tells the thread to close its parent port, and waits until it exits on its own. */
  async leave(): Promise<void> {
    this.worker.postMessage({ id: -1, command: { do: 'leave' } satisfies ClientCommand });
    await once(this.worker, 'exit');
  }

  /** Terminates the thread immediately. */
  async terminate(): Promise<void> {
    await this.worker.terminate();
  }
}
