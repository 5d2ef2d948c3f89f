/**
 * An Express service that numbers invoices under a lock in Redis. It has a bug, which `workload.ts` finds.
 * With `FIXED=1` in the environment, it runs the correction instead.
 */
import express from 'express';
import { Redis } from 'ioredis';

const redis = new Redis(process.env.REDIS_URL!);
redis.on('error', (error) => console.error(error.message));

const RELEASE = "if redis.call('get', KEYS[1]) == ARGV[1] then redis.call('del', KEYS[1]) end";

/** The holder of the lock can be paused for longer than the lock lasts, and then overwrites a newer number. */
async function numberUnderLock(): Promise<number | null> {
  const token = crypto.randomUUID();
  if ((await redis.set('invoice-lock', token, 'PX', 2000, 'NX')) === null) return null;
  const number = Number(await redis.get('last-invoice')) + 1;
  await redis.set('last-invoice', number);
  await redis.eval(RELEASE, 1, 'invoice-lock', token);
  return number;
}

const app = express();

app.post('/invoices', async (_request, response) => {
  const number = await (process.env.FIXED ? redis.incr('last-invoice') : numberUnderLock());
  if (number === null) response.sendStatus(409);
  else response.json({ number });
});

app.listen(3000);
