/**
 * Benchmarks a three-member etcd cluster with linearizable reads, through one client that is
 * connected to the leader.
 */
import os from 'node:os';
import path from 'node:path';
import { createDataset } from '../harness/dataset.ts';
import { runAsTrial } from '../harness/trial.ts';
import { bufferKeysOf, clientOf, importClient, measure, type PeerOptions } from './client.ts';
import { freePorts, retryUntilSuccess, startServer } from './servers.ts';

const MEMBER_COUNT = 3;

interface Etcd {
  readonly kv: {
    put(request: { readonly key: Buffer; readonly value: Buffer }): Promise<unknown>;
    txn(request: { readonly success: readonly object[] }): Promise<unknown>;
    range(request: {
      readonly key: Buffer;
    }): Promise<{ readonly kvs: readonly { readonly value: Buffer }[] }>;
  };
  readonly maintenance: {
    status(): Promise<{ readonly leader: string; readonly header: { readonly member_id: string } }>;
  };
  close(): void;
}

interface EtcdModule {
  readonly Etcd3: new (options: { readonly hosts: string }) => Etcd;
}

interface Member {
  readonly name: string;
  readonly port: number;
  /** The URL on which the member serves clients. */
  readonly url: string;
  /** The URL on which the member communicates with the other members. */
  readonly peerUrl: string;
}

async function createMembers(): Promise<Member[]> {
  const ports = await freePorts(2 * MEMBER_COUNT);
  return Array.from({ length: MEMBER_COUNT }, (_, index) => ({
    name: `member${index}`,
    port: ports[index]!,
    url: `http://127.0.0.1:${ports[index]}`,
    peerUrl: `http://127.0.0.1:${ports[MEMBER_COUNT + index]}`,
  }));
}

/**
 * Starts all members concurrently, because a member does not listen for clients until it has found
 * its peers.
 */
function startMembers(members: readonly Member[]): Promise<number[]> {
  const folder = os.tmpdir();
  const cluster = members.map(({ name, peerUrl }) => `${name}=${peerUrl}`).join(',');
  const start = ({ name, port, url, peerUrl }: Member) => {
    const parameters = [
      ...['--name', name, '--data-dir', path.join(folder, name), '--initial-cluster', cluster],
      ...['--listen-client-urls', url, '--advertise-client-urls', url],
      ...['--listen-peer-urls', peerUrl, '--initial-advertise-peer-urls', peerUrl],
      ...['--quota-backend-bytes', String(8 * 2 ** 30), '--log-level', 'error'],
      ...['--auto-compaction-mode', 'revision', '--auto-compaction-retention', '1000'],
    ];
    return startServer('etcd', parameters, { folder, port });
  };
  return Promise.all(members.map(start));
}

/** Connects to the leader, because a follower would only forward requests to it. */
async function connectToLeader({ Etcd3 }: EtcdModule, members: readonly Member[]): Promise<Etcd> {
  for (const { url } of members) {
    const etcd = new Etcd3({ hosts: url });
    const { leader, header } = await etcd.maintenance.status();
    if (leader === header.member_id) return etcd;
    etcd.close();
  }
  throw new Error('The etcd cluster has no leader');
}

await runAsTrial(async ({ keys, seconds }: PeerOptions) => {
  const module = await importClient<EtcdModule>('etcd3');
  const dataset = createDataset(keys);
  const members = await createMembers();
  const pids = await startMembers(members);
  const etcd = await retryUntilSuccess(() => connectToLeader(module, members));
  const client = clientOf(dataset, bufferKeysOf(dataset), {
    put: (key, value) => etcd.kv.put({ key, value }),
    putMany: (entries) => {
      const success = entries.map((entry) => ({ request_put: entry }));
      return etcd.kv.txn({ success });
    },
    get: async (key) => (await etcd.kv.range({ key })).kvs[0]?.value,
  });
  const measurements = await measure({ client, seconds, pids });
  etcd.close();
  return measurements;
});
