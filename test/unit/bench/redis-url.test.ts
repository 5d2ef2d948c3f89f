/** The forms of a Redis URL in `--against`. These tests only parse, and never connect. */
import test from 'ava';
import { parseTargets } from '../../../lib/benchmarking/plan/addresses.ts';
import { resolveWorkload } from '../../../lib/benchmarking/plan/ycsb/settings.ts';

const parse = (url: string) => parseTargets([url], { workload: resolveWorkload(new Map()) })[0]!;

test('each supported form of a Redis URL gives its address', (t) => {
  const defaults = {
    host: 'localhost',
    port: 6379,
    isTls: false,
    username: '',
    password: '',
    database: 0,
  };
  for (const [url, expected] of Object.entries({
    'redis://': {},
    'redis:///2': { database: 2 },
    'redis://:secret@:7000': { password: 'secret', port: 7000 },
    'REDISS://Host:/': { host: 'host', isTls: true },
    'valkey://[::1]:7000': { host: '::1', port: 7000 },
    'valkeys://secret@localhost': { password: 'secret', isTls: true },
    'redis://me:@localhost': { username: 'me' },
    'redis://m%3Ae:secret:@+%2F@localhost': { username: 'm:e', password: 'secret:@+/' },
    'redis://me@localhost?password=secret%2B=': { username: 'me', password: 'secret+=' },
    'redis://localhost/?db=3&username=me': { database: 3, username: 'me' },
  })) {
    const target = parse(url);
    t.like(target, { address: { ...defaults, ...expected } }, url);
    t.notRegex(target.label + target.text, /secret/);
  }
});

test('an unsupported Redis URL is rejected without revealing its password', (t) => {
  for (const [url, message] of Object.entries({
    'redis://host/1?db=2': /only one db/,
    'redis://:secret@host?password=secret2': /only one password/,
    'redis://host?password=secret+': /%2B/,
    'redis://host?password=a&secret': /no query parameters other than/,
    'redis://host?tls=true': /rediss:/,
    'redis://host?db=-1': /DATABASE is a number/,
    'redis://host:0': /port from 1/,
    'redis://::1': /brackets/,
    'redis://secret/1@host': /Percent-encode/,
    'redis://host,password=secret': /Use the form/,
    'unix://:secret@/example.sock': /Unix sockets/,
    'redis:///example.sock': /Unix sockets/,
    'redis+sentinel://:secret@host': /Sentinel/,
  })) {
    t.notRegex(t.throws(() => parse(url), { message }, url).message, /secret/);
  }
});
