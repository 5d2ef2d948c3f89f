/** Runs a probe of Node.js in real time and on a virtual machine, so that a test can compare the outcomes. */
import { ApplicationIo } from '../../../lib/benchmarking/workloads/simulation/network/application-io.ts';
import { VirtualMachine } from '../../../lib/simulator/real-host/virtual-machine.ts';

/** Returns the result of `work`, or the name and the code of its error. */
export async function outcomeOf(work: () => unknown): Promise<unknown> {
  try {
    return await work();
  } catch (error) {
    const { name, code } = error as NodeJS.ErrnoException;
    return `${name} ${code}`;
  }
}

/** Runs `work` with the sockets and the thread pool of a workload module. `refusals` receives the errors for real I/O. */
export function withVirtualIo<T>(
  work: (machine: VirtualMachine, io: ApplicationIo) => T,
  refusals: Error[] = [],
) {
  return inVirtualTime(async (machine) => {
    using io = new ApplicationIo(machine, 1, (error) => refusals.push(error));
    return await work(machine, io);
  });
}

export function inVirtualTime<T>(work: (machine: VirtualMachine) => T, seed = 1) {
  const machine = new VirtualMachine({ seed });
  return machine.run(async () => {
    await machine.loop.sleep(1);
    machine.hasBegun = true;
    return work(machine);
  });
}
