password: ENC[AES256_GCM,data:lJvcFpeyF2x1,iv:V/ZuUSTnMFb+HP8v3RY9dBRwivX9le53JT1jQg6XjiU=,tag:Ez+3+Qq9991uswLOOS4qrA==,type:str]
sops:
    age:
        - enc: |
            -----BEGIN AGE ENCRYPTED FILE-----
            YWdlLWVuY3J5cHRpb24ub3JnL3YxCi0+IFgyNTUxOSBBUmN0UWJIOUpzaktqRTZL
            RytYeThPY3lvMjYwL1RkY3hocWU5OW16em1vCjVCYk55WDN3amhIKytMZ1ZSMnQw
            V1dJbnhLYkVGcnJWR1lRZUd0Q0UybHcKLS0tIEZDWWpHa2I3Y2hSNXluNTA3K3Vh
            RjMrY1hrNkplbkRNdEZMS3k4dGNFcUUKZyhfOgjTKfhCxCO46Sz6j6oPRtWnXazY
            ZpU88MZwM3Z+4GZxF+rSZmNDi4I+CtzFrEfJKt4nL2SuDAdWTmwRgg==
            -----END AGE ENCRYPTED FILE-----
          recipient: age1w4ujves2uyg42r62fktcj7med8agc0r363tcp4hurqgryxquj9jsywf8jj
    lastmodified: "2027-01-03T09:08:53Z"
    mac: ENC[AES256_GCM,data:1ZPUrrBPypXECqncKHBZapL9EI05BXQPu+/HhpgiWBPCWFnyQ7cv/PO6s/JEJjHfPf6Mi36ymyeBX/Jx/HhPK3/7NOmEYoaaLZyOuBTqvANc8ApCTm54Hr1Se3dSH3cz50kbkZd3sfnEs+qV3wNogLSozaqSwCcVHgjnKGMRfao=,iv:tgpWRNuuRkYKgWjW+scsEDeWzWbQC3WvRdl+nC/f3Qg=,tag:j5F/TyPW6Hljcrum6vdQ/w==,type:str]
    unencrypted_suffix: _unencrypted
    version: 3.13.1
