"""Recognizes a CI job by its environment variables, including those of pytest and Hypothesis."""

from __future__ import annotations

import os

# These count if they are not empty.
_WITH_ANY_VALUE = (
    "CI",
    "__TOX_ENVIRONMENT_VARIABLE_ORIGINAL_CI",  # tox removes `CI`, and passes on its value here.
    "BUILD_NUMBER",  # Jenkins
    "bamboo.buildKey",
    "bamboo_buildKey",  # The same, as a shell gets it.
    "CODEBUILD_BUILD_ID",
    "GITLAB_CI",
    "HEROKU_TEST_RUN_ID",
    "TEAMCITY_VERSION",
)
# These count if they are "true", in any case. `TF_BUILD` is that of Azure Pipelines.
_FLAGS = ("BUILDKITE", "CIRCLECI", "CIRRUS_CI", "GITHUB_ACTIONS", "TF_BUILD")

CI_VARIABLES = _WITH_ANY_VALUE + _FLAGS


def ci_variable() -> str | None:
    """Return the name of a variable which shows that this process runs in CI, or None."""
    for name in _WITH_ANY_VALUE:
        if os.environ.get(name):
            return name
    for name in _FLAGS:
        if os.environ.get(name, "").lower() == "true":
            return name
    return None
