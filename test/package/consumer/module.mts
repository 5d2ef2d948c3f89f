/** An application that is an ES module: a small cluster with its adapters, a simulated one, and an error. Prints what it read. */
import Keyv from 'keyv';
import {
  type Bucket,
  Cluster,
  isRingletError,
  json,
  type ListOptions,
  type MapStore,
} from 'ringlet';
import { RingletStore } from 'ringlet/keyv';
import { RingletLevel } from 'ringlet/level';
import { SessionStore } from 'ringlet/session';
import { SimulatedCluster } from 'ringlet/simulator';

const cluster = await Cluster.open({ nodes: 3 });
const carts: Bucket<string[]> = cluster.bucket('carts', { codec: json<string[]>() });
await carts.put('cart:42', ['book']);
const items: string[] | undefined = (await carts.get('cart:42')).value;
console.log(items?.join());
const users = cluster.map<string>('users');
const after: ListOptions = { gt: 'a' };
const bound: string | Uint8Array | undefined = after.gt;
for await (const [key] of users.entries(after)) console.log(bound, key);
// The second parameter is the program's own.
const repeat = (text = 'a', count = 2) => text.repeat(count);
await users.update('ann', repeat);
await cluster.transaction([[users, 'ann']], ([text], count = 2) => [repeat(text, count)]);

const keyv = new Keyv({ store: new RingletStore(cluster, 'keyv') });
await keyv.set('k', 'cup');
const level = new RingletLevel<string, string[]>(cluster, 'level', { valueEncoding: 'json' });
await level.put('k', ['vase']);
const vases: string[] | undefined = await level.get('k');
console.log(await keyv.get('k'), vases?.join());
const sessions = new SessionStore(cluster);
await new Promise((resolve) => sessions.set('s', { cookie: {} }, resolve));
// This loads express-session.
await new Promise((resolve, reject) => {
  sessions.load('s', (error, session) => (session ? resolve(session) : reject(error)));
});
await cluster.close();

const simulated = SimulatedCluster.open({ seed: 7 });
const codec = json<number>();
await simulated.settle(simulated.bucket('counts', { codec }).put('a', 1));
const mapStore: MapStore = simulated;
await mapStore.close();
await carts.get('cart:42').catch((error: unknown) => {
  console.log(isRingletError(error) && error.code);
});
