/**
 * Benchmarks NATS JetStream KV on three servers. The bucket has three file-backed replicas, and any
 * replica can serve reads.
 */
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { createDataset } from '../harness/dataset.ts';
import { runAsTrial } from '../harness/trial.ts';
import { clientOf, importClient, measure, type PeerOptions, textKeysOf } from './client.ts';
import { freePorts, retryUntilSuccess, startServer } from './servers.ts';

const SERVER_COUNT = 3;

interface Connection {
  close(): Promise<void>;
}

interface TransportModule {
  connect(options: { readonly servers: string }): Promise<Connection>;
}

interface JetStreamModule {
  jetstream(connection: Connection): object;
}

interface NatsBucket {
  put(key: string, value: Uint8Array): Promise<number>;
  get(key: string): Promise<{ readonly value: Uint8Array } | null>;
}

interface KvModule {
  readonly Kvm: new (
    jetstream: object,
  ) => { create(name: string, options: object): Promise<NatsBucket> };
}

function startServers(ports: readonly number[]): Promise<number[]> {
  const folder = os.tmpdir();
  const clientPorts = ports.slice(0, SERVER_COUNT);
  const routePorts = ports.slice(SERVER_COUNT);
  const routes = routePorts.map((port) => `nats://127.0.0.1:${port}`).join(', ');
  const start = (port: number, index: number) => {
    const name = `server${index}`;
    const settings = path.join(folder, `${name}.conf`);
    fs.writeFileSync(
      settings,
      `server_name: ${name}
listen: 127.0.0.1:${port}
jetstream { store_dir: ${JSON.stringify(path.join(folder, name))} }
cluster { name: bench, listen: 127.0.0.1:${routePorts[index]}, routes: [ ${routes} ] }
`,
    );
    return startServer('nats-server', ['-c', settings], { folder, port });
  };
  return Promise.all(clientPorts.map(start));
}

await runAsTrial(async ({ keys, seconds }: PeerOptions) => {
  const { connect } = await importClient<TransportModule>('@nats-io/transport-node');
  const { jetstream } = await importClient<JetStreamModule>('@nats-io/jetstream');
  const { Kvm } = await importClient<KvModule>('@nats-io/kv');
  const dataset = createDataset(keys);
  const ports = await freePorts(2 * SERVER_COUNT);
  const pids = await startServers(ports);
  const connection = await connect({ servers: `127.0.0.1:${ports[0]}` });
  const manager = new Kvm(jetstream(connection));
  const bucket = await retryUntilSuccess(() =>
    manager.create('bench', { replicas: SERVER_COUNT, history: 1, storage: 'file' }),
  );
  const client = clientOf(dataset, textKeysOf(dataset), {
    put: (key, value) => bucket.put(key, value),
    get: async (key) => (await bucket.get(key))?.value,
  });
  const measurements = await measure({ client, seconds, pids });
  await connection.close();
  return measurements;
});
