// Projects to look at.

/** The project `large`: changes of 250 tasks each, named `part-N`. */
export async function large(cluster, tasks) {
  await cluster.zyflow('project', 'create', 'large');
  for (let part = 0; part < tasks / 250; part++) {
    await cluster.change(
      'large',
      `part-${part}`,
      Array.from({ length: 250 }, (_, step) => `Move table ${part * 250 + step} to the new schema`),
    );
  }
}

/** The 14 tasks of the project `demo`, in the middle of the work. */
export async function atWork(cluster) {
  const ids = (await cluster.zyflow('task', 'list', '--project', 'demo')).items
    .filter((task) => task.status === 'todo')
    .map((task) => task.id);
  await cluster.as('ann', 'task', 'claim', ids[0]);
  await cluster.zyflow('task', 'set', ids[0], '--priority', 'high', '--label', 'security', '--note', 'The parameters are still open.');
  await cluster.as('ann', 'task', 'comment', ids[0], '@dev, can you check the parameters?');
  await cluster.zyflow('task', 'claim', ids[1], '--lease', '5m');
  await cluster.zyflow('task', 'set', ids[2], '--status', 'review', '--assignee', 'bob');
  await cluster.zyflow('task', 'set', ids[3], '--status', 'blocked', '--priority', 'medium', '--due', '2027-01-15');
  return ids[0];
}
