/**
 * Runs `redis-benchmark` against either `ringlet serve` or a Redis primary with two replicas. It
 * uses 50 clients, each with a pipeline of 16 commands.
 */
import { execFile } from 'node:child_process';
import os from 'node:os';
import { promisify } from 'node:util';
import type { Measurement } from '../harness/measurement.ts';
import { runAsTrial } from '../harness/trial.ts';
import type { PeerOptions } from './client.ts';
import { findProgram, freePorts, ringletCommand, startRedis, startServer } from './servers.ts';

interface BenchmarkOptions extends PeerOptions {
  readonly server: 'ringlet' | 'redis';
}

/**
 * The number of commands in a calibration run, which determines how many commands fit in the
 * measured time.
 */
const TRY_COUNT = 50_000;

/**
 * Runs `redis-benchmark` for one command, and returns the throughput and latencies from its CSV
 * output, which has no 99.9th percentile.
 */
async function runBenchmark(port: number, command: string, count: number, keys: number) {
  const parameters = ['-p', String(port), '-c', '50', '-P', '16', '-d', '100', '--csv'];
  const { stdout } = await promisify(execFile)(findProgram('redis-benchmark')!, [
    ...parameters,
    ...['-t', command, '-n', String(count), '-r', String(keys)],
  ]);
  const lines = stdout.trim().split('\n');
  const [head, values] = lines.slice(-2).map((line) => line.replaceAll('"', '').split(','));
  const figure = (name: string) => Number(values![head!.indexOf(name)]);
  return {
    opsPerSecond: Math.round(figure('rps')),
    p50Ms: figure('p50_latency_ms'),
    p99Ms: figure('p99_latency_ms'),
  };
}

await runAsTrial(async ({ keys, seconds, server }: BenchmarkOptions) => {
  const [port, redisPort, ...others] = await freePorts(4);
  if (server === 'redis') await startRedis([redisPort!, ...others.slice(0, 2)], 'no');
  else {
    const parameters = [
      'serve',
      '--memory',
      '--port',
      String(port),
      '--redis-port',
      String(redisPort),
    ];
    const serverOptions = { folder: os.tmpdir(), port: redisPort! };
    await startServer(process.execPath, [ringletCommand, ...parameters], serverOptions);
  }
  const measurements: Measurement[] = [];
  for (const [name, command] of [
    ['put', 'set'],
    ['get', 'get'],
  ] as const) {
    const { opsPerSecond } = await runBenchmark(redisPort!, command, TRY_COUNT, keys);
    const count = Math.round(opsPerSecond * seconds);
    const figures = await runBenchmark(redisPort!, command, count, keys);
    measurements.push({ name, settings: {}, figures: { ...figures, errorCount: 0 } });
  }
  return measurements;
});
