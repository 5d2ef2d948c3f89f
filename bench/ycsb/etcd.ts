/**
 * Starts a three-member etcd cluster and adapts it to the store interface of `ringlet bench`. One
 * gRPC client is connected to the leader, and reads are linearizable.
 */
import os from 'node:os';
import path from 'node:path';
import type { BenchStore } from '../../lib/benchmarking/targets/store.ts';
import type { Target } from '../../lib/benchmarking/targets/target.ts';
import { StoreError } from '../../lib/benchmarking/workloads/store-error.ts';
import { messageOf } from '../../lib/core/errors.ts';
import { freePorts, retryUntilSuccess, startServer } from '../harness/servers.ts';
import { requireClient } from './prerequisites.ts';

const MEMBER_COUNT = 3;

/** As the end of a range, a zero byte selects all keys from the start key onward. */
const UNBOUNDED = Buffer.of(0);

interface Etcd {
  readonly kv: {
    put(request: { readonly key: Buffer; readonly value: Buffer }): Promise<unknown>;
    range(request: {
      readonly key: Buffer;
      readonly range_end?: Buffer;
      readonly limit?: number;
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
function startMembers(members: readonly Member[]): Promise<unknown> {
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

function rethrow(error: unknown): never {
  throw new StoreError('ETCD_ERROR', messageOf(error), { cause: error });
}

/** Starts the cluster, which runs until this process exits, and connects to it. */
export async function startEtcd(): Promise<Target> {
  const module = requireClient('etcd3') as EtcdModule;
  const members = await createMembers();
  await startMembers(members);
  const etcd = await retryUntilSuccess(() => connectToLeader(module, members));
  const put = (key: string, { buffer, byteOffset, length }: Uint8Array) =>
    etcd.kv
      .put({ key: Buffer.from(key), value: Buffer.from(buffer, byteOffset, length) })
      .catch(rethrow);
  const store: BenchStore = {
    read: (key) =>
      etcd.kv.range({ key: Buffer.from(key) }).then(({ kvs }) => kvs[0]?.value, rethrow),
    insert: put,
    update: put,
    delete: (key) =>
      Promise.reject(new StoreError('NO_DELETES', `The published workloads do not delete ${key}.`)),
    async readModifyWrite(key, value) {
      const isFound = (await store.read(key)) !== undefined;
      await put(key, value);
      return isFound;
    },
    scan: (startKey, limit) =>
      etcd.kv
        .range({ key: Buffer.from(startKey), range_end: UNBOUNDED, limit })
        .then(({ kvs }) => kvs.length, rethrow),
  };
  return {
    label: 'etcd',
    durability: 'fsync before each acknowledgment (Raft log)',
    replicas: `${MEMBER_COUNT}; a write waits for 2`,
    method: 'linearizable reads; one gRPC connection to the leader',
    isInProcess: false,
    store,
    close: async () => etcd.close(),
  };
}
