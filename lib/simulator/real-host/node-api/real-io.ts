/** Refuses the I/O that a simulation cannot make virtual, before it starts. */
import childProcess from 'node:child_process';
import dgram from 'node:dgram';
import dns from 'node:dns';
import fs from 'node:fs';
import http2 from 'node:http2';
import tls from 'node:tls';
import threads from 'node:worker_threads';
import { Origin } from './origin.ts';
import type { Around, Replacements } from './replacements.ts';
import type { NetworkOptions } from './virtual-network.ts';
import { FILE_FUNCTIONS } from './virtual-pool.ts';

type Refuse = NetworkOptions['refuse'];

const PROCESS_FUNCTIONS = [
  'spawn',
  'spawnSync',
  'exec',
  'execSync',
  'execFile',
  'execFileSync',
  'fork',
];

const { O_WRONLY, O_RDWR, O_CREAT } = fs.constants;

function refusing(refuse: Refuse, action: string): Around {
  return () => {
    throw refuse(action, Origin.here());
  };
}

/** Refuses the sockets that are not plain TCP. */
export function refuseSockets(replacements: Replacements, refuse: Refuse): void {
  replacements.functions(tls, {
    connect(real, args) {
      // Any other connection is refused once its address is known.
      if (args.some((one) => one?.socket)) throw refuse('opened a TLS connection', Origin.here());
      return real(...args);
    },
  });
  replacements.all(http2, ['connect'], refusing(refuse, 'opened an HTTP/2 connection'));
  replacements.all(
    dgram.Socket.prototype,
    ['bind', 'connect', 'send'],
    refusing(refuse, 'used UDP'),
  );
  for (const owner of [
    dns,
    dns.promises,
    dns.Resolver.prototype,
    dns.promises.Resolver.prototype,
  ]) {
    const names = Object.keys(dns).filter((name) => /^(resolve|reverse|lookupService)/.test(name));
    replacements.all(owner, names, refusing(refuse, 'queried DNS'));
  }
}

/** Refuses child processes, threads, and the asynchronous functions of `node:fs` that could change a file which is not open yet. */
export function refuseProcessesAndWrites(replacements: Replacements, refuse: Refuse): void {
  const checkCaller = (action: string): void => {
    const origin = new Origin();
    if (!isOfLoader(origin)) throw refuse(action, origin);
  };
  const unless =
    (action: string, isAllowed: (args: unknown[]) => boolean = () => false): Around =>
    (real, args) => {
      if (!isAllowed(args)) checkCaller(action);
      return real(...args);
    };
  replacements.all(childProcess, PROCESS_FUNCTIONS, unless('started a child process'));
  // The promisified `exec` calls the original function, which ends in this method.
  replacements.all(
    childProcess.ChildProcess.prototype,
    ['spawn'],
    unless('started a child process'),
  );
  const construct = (
    real: typeof threads.Worker,
    args: unknown[],
    target: typeof threads.Worker,
  ) => {
    if (replacements.isVirtual()) checkCaller('started a worker thread');
    return Reflect.construct(real, args, target);
  };
  replacements.set(threads, 'Worker', new Proxy(threads.Worker, { construct }));
  const isReadOnly = ([, flags = 'r']: unknown[]): boolean =>
    typeof flags === 'number'
      ? (flags & (O_WRONLY | O_RDWR | O_CREAT)) === 0
      : typeof flags !== 'string' || /^rs?$/.test(flags);
  const names = Object.keys(fs).flatMap((name) => /^(\w+)Sync$/.exec(name)?.[1] ?? []);
  for (const owner of [fs, fs.promises]) {
    for (const name of [...names, 'watch', 'watchFile']) {
      if (FILE_FUNCTIONS.includes(name) && name !== 'open') continue;
      const isAllowed = name === 'open' ? isReadOnly : undefined;
      const action = name === 'open' ? 'opened a file for writing' : `called ${name}() of node:fs`;
      replacements.all(owner, [name], unless(action, isAllowed));
    }
  }
}

/** True if a loader such as tsx is compiling a file, which it may do in another process. The file itself runs in other frames. */
function isOfLoader(origin: Origin): boolean {
  const frame = /^.*node:internal\/modules\/.*$/m.exec(origin.errorOf('').stack!)?.[0];
  return frame !== undefined && !/_compile|ModuleJob|onImport/.test(frame);
}
