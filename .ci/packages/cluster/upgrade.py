#!/usr/bin/env python3
"""Upgrades the chart and the nodes of the last release, and then scales them, during writes and admission requests.

Its usage and requirements are those of guides.py.

env: RELEASED_COMMIT  the commit of that release
     RELEASED_KEDGE   its `kedge` binary
"""

import os
import re
from pathlib import Path

from control_plane import REPOSITORY, Cluster
from guides import CHART, main
from operations import Operations

RELEASED_CHART = "node/package/chart"


def check(cluster: Cluster, packages: Path) -> None:
    commit = os.environ["RELEASED_COMMIT"]
    operations = Operations(cluster, packages)
    cluster.run(f"git -C {REPOSITORY} archive {commit} {RELEASED_CHART} | tar -x")
    version = re.findall(r"^version: (\S+)", Path(RELEASED_CHART, "Chart.yaml").read_text(), re.MULTILINE)[0]
    operations.kubelet.binaries[version] = Path(os.environ["RELEASED_KEDGE"])

    operations.install(f"{RELEASED_CHART} --set replicas=3", replicas=3)
    assert cluster.run("kedgectl cluster status").count(version) >= 3

    traffic = operations.traffic
    with traffic.running():
        operations.kubelet.rollout(f"""helm upgrade kedge {CHART} --values values.json --set replicas=3
            kubectl rollout status statefulset/kedge""")
        operations.wait_for_voters(3)

    assert version not in cluster.run("kedgectl cluster status")
    operations.assert_intact()
    print(f"ok: during the upgrade from {commit}, {len(traffic.acknowledged)} of {traffic.write_count} writes were")
    print(f"    acknowledged and none is lost; all {traffic.review_count} admission responses are right")

    operations.scale([5, 3, 1, 3])


if __name__ == "__main__":
    main(check, __doc__)
