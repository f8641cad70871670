# Made by `make manifests` from health.lua. Do not edit.
apiVersion: v1
kind: ConfigMap
metadata:
    name: argocd-cm
data:
    resource.customizations.health.kvs.kalzu.dev_KvsCluster: &health |
      -- The health check of Argo CD for all kinds of kvs.kalzu.dev. Argo CD provides `obj`, but not the string library.
      local status = obj.status or {}

      -- The reasons of the condition Ready that mean a stop which the spec asks for.
      local suspended = { Paused = true, Hibernated = true, Canary = true, Suspended = true }
      -- The reasons that pass when another object, node or site is ready.
      local waiting = {
        ClusterAbsent = true, ClusterUnreachable = true, AwaitingOwner = true, NoKeys = true, BatchUnproven = true,
        GroupAbsent = true, Retrying = true,
      }

      if obj.kind == "KvsBackup" then
        local results = { Succeeded = "Healthy", Failed = "Degraded" }
        local phase = status.phase or "Pending"
        return { status = results[phase] or "Progressing", message = status.message or phase }
      end

      -- A condition of an earlier spec must neither pass nor fail the sync of a new one.
      local conditions = {}
      for _, condition in ipairs(status.conditions or {}) do
        if condition.observedGeneration == obj.metadata.generation then
          conditions[condition.type] = condition
        end
      end

      local function health(name, condition)
        return { status = name, message = condition.message ~= "" and condition.message or condition.reason }
      end

      for _, name in ipairs({ "Degraded", "Stalled" }) do
        if conditions[name] and conditions[name].status == "True" then
          return health("Degraded", conditions[name])
        end
      end

      local function is_failure(reason)
        if obj.kind == "KvsCluster" then
          -- These are about groups and quotas. All other failures set the condition Degraded.
          return reason == "Refused" or reason == "InvalidScope"
        end
        -- If the object is the source, failures set the condition Stalled.
        return obj.spec.source ~= "configMap" and obj.spec.source ~= "files" and not waiting[reason]
      end

      local ready = conditions.Ready
      if not ready then
        return { status = "Progressing", message = "the operator has not seen this spec yet" }
      elseif suspended[ready.reason] then
        return health("Suspended", ready)
      elseif ready.status == "True" then
        return health("Healthy", ready)
      end
      return health(is_failure(ready.reason) and "Degraded" or "Progressing", ready)
    resource.customizations.health.kvs.kalzu.dev_KvsBackup: *health
    resource.customizations.health.kvs.kalzu.dev_KvsBackupSchedule: *health
    resource.customizations.health.kvs.kalzu.dev_KvsUser: *health
    resource.customizations.health.kvs.kalzu.dev_KvsConfigMap: *health
