-- 10,000 tasks of the project `web`, and one of another project.

-- 80 active changes, 20 archived ones, 6 that are deleted at the end, and 10 MoAI specs.
WITH RECURSIVE n(i) AS (SELECT 0 UNION ALL SELECT i + 1 FROM n WHERE i < 115),
named(i, id) AS (SELECT i, iif(i < 106, 'plan-' || i, 'SPEC-' || i) FROM n)
INSERT INTO changes (id, project_id, title, spec_path, status, progress, created_at, updated_at)
SELECT id, 'web', 'Plan ' || i,
  iif(i < 106, 'openspec/changes/' || id || '/proposal.md', '.moai/specs/' || id || '/spec.md'),
  CASE WHEN i BETWEEN 80 AND 99 THEN 'archived' WHEN i % 9 = 8 THEN 'completed' ELSE 'active' END,
  i % 100, 1764547200000 + i * 3600000, 1767312000000
FROM named;

-- Each has 50 tasks with the same titles. They were read from a file at once, and their times are in milliseconds.
WITH RECURSIVE n(i) AS (SELECT 0 UNION ALL SELECT i + 1 FROM n WHERE i < 49)
INSERT INTO tasks (id, project_id, change_id, origin, title, status, assignee, "order", group_title, group_order, sub_order,
  task_order, created_at, updated_at)
SELECT 5000 + changes.rowid * 50 + i, 'web', changes.id, 'moai', 'Count shelf ' || i || ' in the cellar',
  CASE i % 4 WHEN 0 THEN 'done' WHEN 1 THEN 'in-progress' ELSE 'todo' END, iif(i % 4 = 1, 'ann', NULL),
  i + 3, 'Room ' || (i / 10 + 1), i / 10 + 1, 1, i % 10 + 1, changes.created_at, changes.updated_at
FROM changes, n;
DELETE FROM changes WHERE id GLOB 'plan-10[0-5]';

-- 4,200 tasks without a change, three in a second. Some titles are Korean, and one is there 42 times.
WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 4200)
INSERT INTO tasks (id, project_id, title, description, status, priority, tags, assignee, "order", due_date, created_at, updated_at)
SELECT i, 'web', CASE WHEN i % 100 = 0 THEN 'Call the bank' WHEN i % 7 = 0 THEN '주문 ' || i || ' 확인' ELSE 'Answer letter ' || i || ' today' END,
  'About number ' || i || '.',
  CASE i % 5 WHEN 0 THEN 'done' WHEN 1 THEN 'in-progress' WHEN 2 THEN 'review' WHEN 3 THEN 'archived' ELSE 'todo' END,
  iif(i % 10 = 0, 'high', 'medium'), iif(i % 2, '["post"]', NULL), iif(i % 3, NULL, 'bob'), i,
  CASE i % 4 WHEN 1 THEN 1767312000 WHEN 2 THEN 1767312000000 END, 1764547200 + i / 3, 1767312000
FROM n;

-- The other project has a change with the same id as an archived one.
INSERT INTO changes (id, project_id, title, spec_path, created_at, updated_at)
VALUES ('plan-81', 'app', 'Plan', 'openspec/changes/plan-81/proposal.md', 1764547200000, 1764547200000);
INSERT INTO tasks (id, project_id, change_id, origin, title, created_at, updated_at)
VALUES (20000, 'app', 'plan-81', 'moai', 'Draw the icon', 1764547200000, 1764547200000);

INSERT INTO sequences VALUES ('task_inbox', 4200), ('task_moai', 20000);
INSERT INTO tasks_fts (tasks_fts) VALUES ('rebuild');
