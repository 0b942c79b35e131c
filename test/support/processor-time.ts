/** The processor time that this process has used, in ms. Unlike the clock, it stands still while other programs run. */
export function processorMs(): number {
  const { user, system } = process.cpuUsage();
  return (user + system) / 1000;
}
